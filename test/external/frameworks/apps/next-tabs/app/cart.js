export const cart = `cart of ${process.env.NEXT_PUBLIC_BUILD}`;

export default function Help() {
  return <h1>help of {process.env.NEXT_PUBLIC_BUILD}</h1>;
}

import { describeUser } from '../account.js';

export default defineEventHandler(() => describeUser());

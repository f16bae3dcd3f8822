import { route } from '@react-router/dev/routes';

export default [route('me', 'me.jsx'), route(':action', 'action.js')];

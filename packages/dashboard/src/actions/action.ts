export type NodeAction = 'kill' | 'pause' | 'resume' | 'drain' | 'undrain' | 'restart';

/** What a button asks for. Each opens a dialog. */
export type PendingAction =
  | { readonly kind: 'node'; readonly action: NodeAction; readonly node: string }
  | { readonly kind: 'upstream'; readonly action: 'drain' | 'undrain'; readonly pool: string; readonly name: string }
  /** `pool` is null for a version of the app. */
  | { readonly kind: 'recall'; readonly pool: string | null; readonly version: string }
  | { readonly kind: 'logs'; readonly node: string }
  | { readonly kind: 'scale' | 'rolling-restart' | 'sign-in' };

export type ActionHandler = (action: PendingAction) => void;

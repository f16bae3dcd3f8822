import type { FollowedSession } from '@limpet/supervisor';
import type { Geometry } from './geometry.ts';

/** Marks the primary and the buddies of the followed session. */
export function FollowedMarks({ followed, geometry }: { followed: FollowedSession; geometry: Geometry }) {
  const holders = [followed.primary, ...followed.buddies].filter((node) => node !== null);
  return (
    <>
      {holders.map((node, index) => {
        const place = geometry.places.get(node);
        const isPrimary = node === followed.primary;
        const style = { transform: `translate(${place?.x}px, ${(place?.y ?? 0) - geometry.radius}px)` };
        return (
          <span key={index} class={`flag ${isPrimary ? 'primary' : 'buddy'}`} style={style}>
            {isPrimary ? followed.hash : 'its buddy'}
          </span>
        );
      })}
    </>
  );
}

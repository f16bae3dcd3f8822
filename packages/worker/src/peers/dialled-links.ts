import type { Member, NodeId, View } from '@limpet/core';

/** Keeps one outgoing link to the current incarnation of each other member. */
export class DialledLinks<Link extends { close(): void }> {
  readonly #self: NodeId;
  readonly #dial: (member: Member) => Link;
  readonly #links = new Map<NodeId, Link>();
  #view: View | null = null;

  constructor(self: NodeId, dial: (member: Member) => Link) {
    this.#self = self;
    this.#dial = dial;
  }

  get byNode(): ReadonlyMap<NodeId, Link> {
    return this.#links;
  }

  follow(view: View): void {
    for (const [node, link] of this.#links) {
      if (this.#view !== null && isSameMember(this.#view, view, node)) continue;
      this.#links.delete(node);
      link.close();
    }
    this.#view = view;
    for (const member of Object.values(view.members)) {
      if (member.id !== this.#self && !this.#links.has(member.id)) this.#links.set(member.id, this.#dial(member));
    }
  }
}

const isSameMember = (from: View, to: View, id: NodeId): boolean =>
  from.members[id] !== undefined && from.members[id]?.incarnation === to.members[id]?.incarnation;

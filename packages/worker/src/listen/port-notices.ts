/** The latest notes are kept: an app may open and close ports for as long as it runs. */
const notesMax = 100;

/** What people should know of the ports of this node's app. */
export class PortNotices {
  readonly all: string[] = [];

  add(text: string): void {
    this.all.push(text);
    if (this.all.length > notesMax) this.all.shift();
  }
}

/** The latest notes are kept: an app may open and close ports for as long as it runs. */
const notesMax = 100;

/** Messages for the operator about the app's ports on this node. */
export class PortNotices {
  readonly all: string[] = [];

  add(text: string): void {
    this.all.push(text);
    if (this.all.length > notesMax) this.all.shift();
  }
}

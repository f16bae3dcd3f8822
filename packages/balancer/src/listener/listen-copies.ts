import net, { type Server } from 'node:net';

/** The part of Node's internal handle of a listening socket that is used. */
interface ListenHandle {
  onconnection(error: number, client: unknown): void;
  listen(backlog: number): number;
  readStart(): number;
  readStop(): number;
  close(): void;
}

const { _createServerHandle: createHandle } = net as unknown as {
  _createServerHandle(address: string, port: number, addressType: 4, fd: number): ListenHandle | number;
};

/** While connections wait, each turn accepts this many times as many as the turn before it. */
const growth = 4;

/**
 * Node accepts one connection from a descriptor in each turn of its event loop, and the turns of a busy balancer are long. Users who need a
 * new connection would wait for seconds while all others are served. So the server also accepts at copies of its descriptor. Each copy
 * that finds nothing costs a system call, so they are polled only while connections wait.
 */
export class ListenCopies {
  readonly #copies: ListenHandle[];
  /** So many of the copies are polled, from the first on. */
  #polled = 0;
  /** The connections of this turn. */
  #accepted = 0;
  /** The turns in a row in which each polled descriptor has had a connection. */
  #fullTurns = 0;
  #turnEnd: NodeJS.Immediate | null = null;

  /** `server` listens already. `fds`: further descriptors of its socket. */
  constructor(server: Server, fds: readonly number[], backlog: number) {
    const { _handle: main } = server as Server & { readonly _handle: ListenHandle };
    this.#copies = fds.map((fd) => createHandle('', 0, 4, fd)).filter((copy) => typeof copy !== 'number');
    for (const copy of this.#copies) {
      copy.onconnection = (error, client) => main.onconnection(error, client);
      copy.listen(backlog);
      // To libuv, waiting for a connection is reading, and only reading can be paused.
      copy.readStart();
      copy.readStop();
    }
    server.on('connection', () => {
      this.#accepted += 1;
      this.#turnEnd ??= setImmediate(this.#endTurn);
    });
  }

  /** The server goes on listening. */
  close(): void {
    for (const copy of this.#copies.splice(0)) copy.close();
    this.#polled = 0;
  }

  readonly #endTurn = (): void => {
    this.#fullTurns = this.#accepted > this.#polled ? this.#fullTurns + 1 : 0;
    this.#accepted = 0;
    this.#turnEnd = this.#fullTurns > 0 ? setImmediate(this.#endTurn) : null;
    const wanted = this.#fullTurns > 0 ? Math.min(growth ** (this.#fullTurns - 1) - 1, this.#copies.length) : 0;
    while (this.#polled < wanted) this.#copies[this.#polled++]?.readStart();
    while (this.#polled > wanted) this.#copies[--this.#polled]?.readStop();
  };
}

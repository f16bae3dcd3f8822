import type { Socket } from 'node:net';
import type { Upload } from '../http/request-body.ts';

/**
 * Writes the body behind its request's head, with backpressure. The upload ends with the connection, and `onFailed` gets its error if the
 * client breaks it off. `onReset`: a write has met a reset, which reading will then report as an ordinary end.
 */
export function sendUpload(
  socket: Socket,
  upload: Upload,
  onFailed: (error: Error) => void,
  onReset: () => void,
): void {
  const isChunked = upload.declaredLength === null;
  readAfterFailedWrite(socket, onReset);
  socket.on('drain', () => upload.resume()).once('close', () => upload.destroy());
  upload.on('error', onFailed).on('data', (chunk: Buffer) => {
    if (isChunked) writeChunk(socket, chunk);
    else socket.write(chunk);
    if (socket.writableNeedDrain) upload.pause();
  });
  if (isChunked) upload.once('end', () => socket.write('0\r\n\r\n'));
  // What the upload has read ahead takes one write.
  while (upload.readableLength > 0) upload.read();
}

function writeChunk(socket: Socket, chunk: Buffer): void {
  socket.cork();
  socket.write(`${chunk.length.toString(16)}\r\n`);
  socket.write(chunk);
  socket.write('\r\n');
  socket.uncork();
}

/**
 * A server that refuses an upload responds and closes, and the next write fails. Node would then destroy the socket with the response
 * unread. So such a write never completes, and reading ends the exchange: with the response, or with the end of the connection.
 */
export function readAfterFailedWrite(socket: Socket, onFailed: () => void): void {
  type Done = (error?: NodeJS.ErrnoException | null) => void;
  const unlessClosed =
    (done: Done): Done =>
    (error) => {
      if (socket.destroyed || (error?.code !== 'EPIPE' && error?.code !== 'ECONNRESET')) done(error);
      else onFailed();
    };
  const { _write: write, _writev: writev } = socket;
  socket._write = (chunk, encoding, done) => write.call(socket, chunk, encoding, unlessClosed(done));
  socket._writev = (chunks, done) => writev?.call(socket, chunks, unlessClosed(done));
}

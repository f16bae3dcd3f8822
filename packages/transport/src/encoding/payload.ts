import { DefaultDeserializer, DefaultSerializer } from 'node:v8';
import { labelPortable } from '@limpet/core';

/** Documented as the method to override (`deserializer._readHostObject`), absent from the type declarations. */
interface HostObjectReader {
  _readHostObject(): NodeJS.ArrayBufferView;
}
const { _readHostObject: readView } = DefaultDeserializer.prototype as unknown as HostObjectReader;

/**
 * Copies every typed array and Buffer. Node's deserialiser returns views of its input, so a long-lived value of 100 bytes would keep the
 * whole read buffer (64 KiB) alive.
 */
class OwningDeserializer extends DefaultDeserializer implements HostObjectReader {
  _readHostObject(): NodeJS.ArrayBufferView {
    const view = readView.call(this);
    if (view instanceof DataView) {
      return new DataView(view.buffer.slice(view.byteOffset, view.byteOffset + view.byteLength));
    }
    // Not `view.slice()`: a Buffer's own `slice` is one more view of the same memory.
    return Uint8Array.prototype.slice.call(view);
  }
}

/** Like `v8.serialize`, after `reserved` bytes that the caller fills in. Throws if the value cannot be serialized. */
export function serialize(value: unknown, reserved: Uint8Array): Buffer {
  const serializer = new DefaultSerializer();
  serializer.writeRawBytes(reserved);
  serializer.writeHeader();
  serializer.writeValue(value);
  return labelPortable(serializer.releaseBuffer(), reserved.length);
}

/** The result shares no memory with `bytes`. Throws if they contain no valid value. */
export function deserialize(bytes: Uint8Array): unknown {
  const deserializer = new OwningDeserializer(bytes);
  deserializer.readHeader();
  return deserializer.readValue();
}

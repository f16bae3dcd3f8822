import { expect, test } from 'vitest';
import { connectionOf, openedConnection, opensConnection } from './engine-io.ts';

const target = '/socket.io/?EIO=4&transport=polling';

test('engine.io: the answer that opens a connection has its id, all later requests name it', () => {
  expect(opensConnection({ target: target })).toBe(true);
  expect(openedConnection('0{"sid":"lv_VI97HAXpY6yYWAAAC","upgrades":["websocket"],"pingInterval":25000}')).toBe(
    'lv_VI97HAXpY6yYWAAAC',
  );
  expect(connectionOf({ target: target })).toBeNull();
  expect(connectionOf({ target: `${target}&t=N8hyd7H&sid=lv_VI97HAXpY6yYWAAAC` })).toBe('lv_VI97HAXpY6yYWAAAC');
  expect(connectionOf({ target: '/socket.io/?sid=lv_VI97HAXpY6yYWAAAC&EIO=4&transport=websocket' })).toBe(
    'lv_VI97HAXpY6yYWAAAC',
  );
});

test('engine.io: version 3 of the protocol, and pages that poll by scripts', () => {
  expect(openedConnection('96:0{"sid":"Tr24Os4H0rT5jMDqAAAA","upgrades":[]}2:40')).toBe('Tr24Os4H0rT5jMDqAAAA');
  expect(openedConnection('___eio[0]("96:0{\\"sid\\":\\"Tr24Os4H0rT5jMDqAAAA\\"}");')).toBe('Tr24Os4H0rT5jMDqAAAA');
});

test('engine.io: anything else opens no connection and belongs to none', () => {
  expect(openedConnection('{"sid":"lv_VI97HAXpY6yYWAAAC"}')).toBeNull();
  expect(openedConnection('<p>0{"sid":"lv_VI97HAXpY6yYWAAAC"}')).toBeNull();
  expect(opensConnection({ target: '/?sid=1' })).toBe(false);
  expect(connectionOf({ target: '/pages?sid=lv_VI97HAXpY6yYWAAAC' })).toBeNull();
  expect(connectionOf({ target: `${target}&sid=%0d%0a` })).toBeNull();
});

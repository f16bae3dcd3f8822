// An ordinary use of each package whose functions Limpet watches. A request for `/<name>` runs it.
const daily = '0 0 * * *';
const nothing = () => {};
const limit = { windowMs: 60_000, limit: 5 };

const uses = {
  'express-rate-limit': (rateLimit) => rateLimit(limit),
  'hono-rate-limiter': ({ rateLimiter }) => rateLimiter({ ...limit, keyGenerator: () => 'ada' }),
  'rate-limiter-flexible': ({ RateLimiterMemory }) => new RateLimiterMemory({ points: 5, duration: 1 }).consume('ada'),
  '@fastify/rate-limit': async (plugin) => {
    const app = require('fastify')();
    await app.register(plugin);
    await app.get('/', () => '').inject('/');
  },
  '@nestjs/throttler': ({ ThrottlerStorageService }) =>
    new ThrottlerStorageService().increment('ada', 1_000, 5, 1_000, 'default'),
  'koa-ratelimit': (limiter) =>
    limiter({ driver: 'memory', db: new Map() })({ ip: '127.0.0.1', state: {}, set: nothing }, nothing),
  'express-brute': (Brute) =>
    new Promise((done) => new Brute(new Brute.MemoryStore()).prevent({ ip: '127.0.0.1' }, {}, done)),
  'prom-client': ({ Counter, register }) => {
    new Counter({ name: 'orders', help: 'orders' }).inc();
    return register.metrics();
  },
  'node-cache': (Cache) => new Cache().set('ada', 1),
  'memory-cache': (cache) => cache.put('ada', 1),
  apicache: (cache, req, res) => new Promise((done) => cache.middleware('1 minute')(req, res, done)),
  'lru-cache': ({ LRUCache }) => new LRUCache({ max: 5 }).set('ada', 1),
  keyv: (loaded) => new (loaded.Keyv ?? loaded)().set('ada', 1),
  'cache-manager': ({ caching }) => caching('memory'),
  '@hapi/catbox-memory': async ({ Engine }) => {
    const engine = new Engine();
    await engine.start();
    await engine.set({ segment: 'users', id: 'ada' }, 1, 1_000);
  },
  'node-cron': (cron) => cron.schedule(daily, nothing),
  'node-schedule': ({ scheduleJob }) => scheduleJob(daily, nothing),
  cron: ({ CronJob }) => new CronJob(daily, nothing, null, true),
  croner: ({ Cron }) => new Cron(daily, nothing),
  'rotating-file-stream': ({ createStream }) => createStream('stream.log', { size: '1M' }),
  'winston-daily-rotate-file': (Transport) =>
    require('winston')
      .createLogger({ transports: [new Transport({ filename: 'winston.log' })] })
      .info('ada'),
  log4js: (log4js) =>
    log4js.configure({
      appenders: { file: { type: 'dateFile', filename: 'log4js.log' } },
      categories: { default: { appenders: ['file'], level: 'info' } },
    }),
  nedb: (Datastore) => new Datastore({ filename: 'nedb.db', autoload: true }),
  '@seald-io/nedb': (Datastore) => new Datastore({ filename: 'seald.db', autoload: true }),
  'node-json-db': ({ JsonDB, Config }) => new JsonDB(new Config('users')).push('/ada', 1),
  lokijs: (Loki) => new Loki('loki.db', { autoload: true }),
  '@feathersjs/memory': ({ MemoryService }) => new MemoryService().create({ name: 'ada' }),
  'koa-generic-session': ({ MemoryStore }) => new MemoryStore().set('ada', {}),
  'hono-sessions': ({ MemoryStore }) => new MemoryStore().createSession('ada', {}),
  '@node-saml/node-saml': ({ SAML }) => {
    const site = {
      issuer: 'shop',
      callbackUrl: 'http://localhost/back',
      entryPoint: 'http://localhost/idp',
      idpCert: 'unused',
    };
    return new SAML({ ...site, validateInResponseTo: 'always' }).getAuthorizeUrlAsync('', undefined, {});
  },
  'graphql-subscriptions': ({ PubSub }) => new PubSub().publish('orders', {}),
};

exports.names = Object.keys(uses);

/** `load` gives a package's exports. */
exports.serve = async (load) => {
  const packages = new Map();
  for (const name of exports.names) packages.set(name, await load(name));
  const respond = async (req, res) => {
    const name = req.url.slice(1);
    try {
      await uses[name](packages.get(name), req, res);
      res.end('used');
    } catch (error) {
      res.end(error.stack);
    }
  };
  require('node:http').createServer(respond).listen(process.env.PORT);
};

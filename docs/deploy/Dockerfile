# A shop on Limpet. Build it in the app's folder, which has package.json, package-lock.json and app.mjs:
#   docker build -f Dockerfile -t shop .
#   docker run --init --read-only --tmpfs /run/limpet:uid=1000,gid=1000,mode=0700 --shm-size 1g --cpus 4 -e LIMPET_NODES=auto -p 8080:8080 shop
# The session log is in shared memory; with Docker's default of 64 MB it is in the run directory instead.
# Limpet ends in good order as the first process, too; --init reaps what programs leave behind that the app has started.
FROM node:22-bookworm-slim AS packages
WORKDIR /srv/shop
# Only a change of the packages installs them again. A tarball of limpet beside package.json is copied, too.
COPY package.json package-lock.json *.tgz ./
RUN npm ci --omit=dev --no-audit --no-fund

FROM node:22-bookworm-slim
ENV NODE_ENV=production \
    LIMPET_HOST=0.0.0.0 \
    LIMPET_HANG_TIMEOUT=30s \
    LIMPET_LOG=raw \
    LIMPET_RUN_DIR=/run/limpet/cluster
WORKDIR /srv/shop
# Code that the app cannot change; the run directory and /dev/shm are all that it writes.
COPY --from=packages /srv/shop/node_modules ./node_modules
COPY . .
RUN install -d -o node -g node -m 700 /run/limpet
USER node
EXPOSE 8080
STOPSIGNAL SIGTERM
# No shell and no npm in between: they would keep the signal to themselves.
CMD ["node", "node_modules/limpet/bin/limpet.js", "start", "app.mjs"]

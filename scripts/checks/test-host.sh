#!/bin/bash
# A Debian with a real systemd, for the tests of `limpet service`. It runs in namespaces of its own, with no network but its loopback.
#
#   test-host.sh probe         says why this machine cannot boot one, and then exits with 1
#   test-host.sh image FILE [SUITE]   builds the tar file that hosts are made from, from this machine's Debian source.
#                              It has this machine's Debian, or that of a SUITE, such as trixie.
#   test-host.sh create DIR FILE   unpacks it to DIR/root, and adds this machine's Node and npm
#   test-host.sh boot DIR      runs the host until it is powered off or standard input ends; a reboot boots it again
#   test-host.sh run DIR SCRIPT    runs a line for bash in it, as root
set -euo pipefail
self=$(readlink -f "$0")
namespaces=(--pid --fork --kill-child --mount --net --uts --ipc --cgroup)
# The clock, the modules, the kernel's log and the audit system belong to the machine, in every namespace.
unprivileged=(setpriv --bounding-set -sys_time,-wake_alarm,-sys_module,-sys_rawio,-syslog,-audit_control,-audit_read,-mac_admin,-mac_override)

new_cgroup() {
  local group
  group=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
  [ -e "$group/cgroup.procs" ] && mkdir "$group/limpet-host-$$" && echo "$group/limpet-host-$$"
}

own_suite() { (. /etc/os-release && echo "$VERSION_CODENAME"); }

debian_source() {
  apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Codename: $(own_suite)" | sed -n 1p
}

probe() {
  refuse() { echo "$1" && exit 1; }
  [ "$(id -u)" = 0 ] || refuse 'a test host needs root'
  [ -n "$(debian_source 2>/dev/null)" ] || refuse 'a test host is built on Debian, after apt-get update'
  unshare "${namespaces[@]}" --mount-proc sh -c 'mount -t tmpfs none /mnt && mknod /mnt/null c 1 3' 2>/dev/null ||
    refuse 'a test host needs namespaces, mounts and device files, which this machine or container forbids'
  rmdir "$(new_cgroup 2>/dev/null)" 2>/dev/null || refuse 'a test host needs a writable cgroup2 file system'
}

image() {
  local file=$1 suite=${2-}
  root=$(mktemp -d)
  trap 'rm -rf --one-file-system "$root"' EXIT
  chmod 755 "$root"
  mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
  printf '%s\n' force-unsafe-io 'path-exclude=/usr/share/'{doc,locale}'/*' >"$root/etc/dpkg/dpkg.cfg.d/tests"
  # The mounts of these steps end with their namespace.
  local apart=(unshare --mount --uts --pid --fork --mount-proc)
  "${apart[@]}" debootstrap --variant=minbase "${suite:-$(own_suite)}" "$root" "$(debian_source)"
  cp /etc/hosts "$root/etc/hosts"
  printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
  # What the manual installs is only downloaded, so that its own commands install it. One by one, because apt chooses among
  # alternative dependencies by what else it installs.
  DEBIAN_FRONTEND=noninteractive "${apart[@]}" chroot "$root" sh -ec '
    mount -t proc -o ro proc /proc
    apt-get install -y --no-install-recommends systemd-sysv dbus libpam-systemd procps iproute2 curl ca-certificates openssh-server sudo libatomic1
    apt-get clean
    echo "APT::Install-Recommends false; Acquire::Retries 0;" >/etc/apt/apt.conf.d/tests
    for name in acl caddy cron git git-lfs gunicorn haproxy hugo nginx certbot pebble php-cli postgresql prometheus python3-django python3-whitenoise restic sqlite3 strace; do
      apt-get install -y --download-only $name
    done'
  rm "$root/usr/sbin/policy-rc.d"
  : >"$root/etc/resolv.conf"
  echo host >"$root/etc/hostname"
  echo '127.0.0.1 localhost host shop.localhost' >"$root/etc/hosts"
  # These would work on the machine's kernel, disks or consoles, or start by the clock.
  for unit in systemd-{sysctl,binfmt,modules-load,pstore,random-seed,remount-fs}.service modprobe@.service e2scrub_reap.service \
    proc-sys-fs-binfmt_misc.automount {dev-hugepages,sys-fs-fuse-connections,sys-kernel-{config,debug,tracing}}.mount \
    getty.target console-getty.service timers.target; do
    ln -sf /dev/null "$root/etc/systemd/system/$unit"
  done
  tar -C "$root" --numeric-owner -cf "$file.new" .
  mv "$file.new" "$file"
}

create() {
  local root=$1/root
  mkdir -p "$root/usr/lib/node_modules"
  tar -C "$root" --numeric-owner -xf "$2"
  cp "$(node -p process.execPath)" "$root/usr/bin/node"
  cp -aL "$(dirname "$(readlink -f "$(command -v npm)")")/.." "$root/usr/lib/node_modules/npm"
  for name in npm npx; do ln -s "../lib/node_modules/npm/bin/$name-cli.js" "$root/usr/bin/$name"; done
}

boot() {
  # The test holds standard input open, so the host does not outlive a test that is killed.
  exec 3<&0
  { cat >/dev/null && [ -e "$1/pid" ] && kill -KILL "$(cat "$1/pid")"; } <&3 >/dev/null 2>&1 &
  # A reboot ends the first process of a namespace with SIGHUP.
  local group code=129
  while [ $code = 129 ]; do
    group=$(new_cgroup)
    (echo $BASHPID >"$1/pid" && echo $BASHPID >"$group/cgroup.procs" && exec unshare "${namespaces[@]}" "$self" init "$1") &
    code=0
    wait $! 2>/dev/null || code=$?
    rm "$1/pid"
    while grep -q 'populated 1' "$group/cgroup.events"; do sleep 0.1; done
    find "$group" -depth -type d -delete
  done
}

init() {
  mount --bind "$1/root" "$1/root"
  cd "$1/root"
  mount -t proc proc proc
  for part in proc/{sys,sysrq-trigger,irq,bus}; do [ ! -e $part ] || mount --bind -o ro $part $part; done
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  for folder in dev run; do mount -t tmpfs -o mode=755 tmpfs $folder; done
  for device in 'null c 1 3' 'zero c 1 5' 'full c 1 7' 'random c 1 8' 'urandom c 1 9' 'tty c 5 0'; do mknod -m 666 dev/$device; done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  mount -t tmpfs -o mode=1777,size=1g tmpfs dev/shm
  pivot_root . mnt
  umount --lazy /mnt
  mount --make-rshared /
  exec "${unprivileged[@]}" env -i container=limpet-test /lib/systemd/systemd
}

run() {
  # The name proves that the process has entered the host: before that, its root is the machine's.
  local pid
  pid=$(pgrep --parent "$(cat "$1/pid")" --exact systemd)
  exec nsenter --target "$pid" --mount --uts --ipc --net --pid --cgroup --root --wd "${unprivileged[@]}" \
    env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=~root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive bash -c "$2"
}

case ${1-} in
probe | image | create | boot | init | run) "$@" ;;
*) sed -n '2,9s/^# \?//p' "$self" && exit 2 ;;
esac

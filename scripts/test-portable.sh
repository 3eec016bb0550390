#!/usr/bin/env bash
# Runs "make test", or make with the given arguments, under the conditions that differ most from a container of root:
#
#   - as an ordinary user, with an empty home directory;
#   - in a copy of the checkout, whose path has a space like those of the home and the temporary directory;
#   - with a temporary directory that has a long path and is a symbolic link, as on macOS;
#   - in a network namespace in which only 127.0.0.1 can be bound, as on macOS.
#
# The script needs Linux, root and iproute2. The user sees the caller's build and module caches through overlays, so it
# compiles nothing that they have, and changes nothing in them. It uses no cached result of a test.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
PATH=$PATH:/usr/sbin:/sbin

fail() {
	echo "scripts/test-portable.sh: $1" >&2
	exit 1
}

[ "$EUID" = 0 ] || fail "only root can become another user: run it with sudo"
[ $# -gt 0 ] || set -- test

if [ -z "${DLNODE_PORTABLE_DIR:-}" ]; then
	go mod download # the namespace has no network
	DLNODE_PORTABLE_DIR=$(mktemp -d)
	export DLNODE_PORTABLE_DIR
	trap 'rm -rf "$DLNODE_PORTABLE_DIR"' EXIT
	unshare --net --mount scripts/test-portable.sh "$@"
	exit
fi

dir=$DLNODE_PORTABLE_DIR
user=$(id -u nobody) group=$(id -g nobody)
home="$dir/a home"
chmod 755 "$dir"
mkdir -p "$home/a checkout" "$home/tmp"
ln -s tmp "$home/a link to the tmp folder"

# The copy has the files that a commit would have, without their history.
git ls-files -z --cached --others --exclude-standard |
	tar --null --files-from=- --ignore-failed-read --create --file=- |
	tar --extract --file=- --directory="$home/a checkout"
chown -R "$user:$group" "$home"

# overlay mounts a writable view of a directory at $dir/NAME.
overlay() { # DIRECTORY NAME
	mkdir "$dir/$2" "$dir/$2.upper" "$dir/$2.work"
	mount -t overlay overlay -o "lowerdir=$1,upperdir=$dir/$2.upper,workdir=$dir/$2.work,metacopy=on" "$dir/$2"
}
overlay "$(go env GOMODCACHE)" modules
overlay "$(go env GOROOT)" go
overlay "$(go env GOCACHE)" cache
chown -R "$user:$group" "$dir/cache"

# Linux gives the loopback interface all of 127.0.0.0/8, and ::1.
ip link set lo up
ip address flush dev lo
ip address add 127.0.0.1/32 dev lo

cd "$home/a checkout"
exec setpriv --reuid="$user" --regid="$group" --clear-groups env -i \
	PATH="$dir/go/bin:/usr/bin:/bin" HOME="$home" TMPDIR="$home/a link to the tmp folder" USER=nobody \
	GOCACHE="$dir/cache" GOMODCACHE="$dir/modules" GOPROXY=off GOTOOLCHAIN=local TESTFLAGS=-count=1 \
	make "$@"

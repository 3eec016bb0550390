#!/bin/sh
# Runs a command that creates network namespaces. For a user other than root, the command runs as root of a new user namespace, with
# a /run of its own for the names of the network namespaces.
set -eu
[ "$(id -u)" != 0 ] || exec "$@"
export PATH="$PATH:/usr/sbin:/sbin" # ip and tc
exec unshare --map-root-user --net --mount sh -c 'mount -t tmpfs tmpfs /run && exec "$@"' sh "$@"

#!/usr/bin/env bash
# make wine: runs tests for Windows under Wine, and then a cluster of a Windows and a Linux node. With arguments, it passes those to
# go test for Windows instead. It installs Wine with apt-get if that is missing; WINE and WINESERVER name another installation.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
	echo "scripts/wine.sh: $1" >&2
	exit 1
}

wine=${WINE:-/usr/lib/wine/wine64}
server=${WINESERVER:-/usr/lib/wine/wineserver64}
if ! command -v "$wine" >/dev/null; then
	root=()
	[ "$EUID" = 0 ] || root=(sudo --non-interactive)
	"${root[@]}" sh -c 'apt-get -qq update && apt-get -qq install -y --no-install-recommends wine64' >/dev/null ||
		fail "Wine is missing: install the package wine64, or set WINE and WINESERVER"
fi

tmp=$(mktemp -d)
export WINEPREFIX=$tmp/windows WINEDEBUG=-all WINEDLLOVERRIDES='mscoree=;mshtml=;winemenubuilder.exe=' DISPLAY='' LC_ALL=C.UTF-8
finish() {
	"$server" --kill && "$server" --wait
	rm -rf "$tmp"
}
trap finish EXIT

# Wine 8 lacks three calls that Go's standard library makes, so the build edits four of its files. No code of dlnode differs.
# Go accepts no replacements below its module cache, where a downloaded toolchain is, unless a link leads there.
ln -s "$(go env GOROOT)" "$tmp/go"
replaced=
edit() { # FILE SED-SCRIPT
	local original=$tmp/go/src/$1 copy=$tmp/${1##*/}
	sed -E "$2" "$original" >"$copy"
	! cmp -s "$original" "$copy" || fail "the edit of $1 does not fit $(go env GOVERSION)"
	replaced+="${replaced:+,}\"$original\": \"$copy\""
}
# Random bytes come from RtlGenRandom, which advapi32.dll exports as SystemFunction036, instead of ProcessPrng.
edit runtime/os_windows.go "s/(bcryptprimitivesdll = .*\{).*/\1'a', 'd', 'v', 'a', 'p', 'i', '3', '2', 0}/; s/\"ProcessPrng/\"SystemFunction036/"
edit internal/syscall/windows/zsyscall_windows.go 's/modbcryptprimitives.NewProc\("ProcessPrng/modadvapi32.NewProc("SystemFunction036/'
# UDP sockets do without one option, and files are deleted as on FAT32.
edit net/fd_windows.go 's/err = (.*SIO_UDP_NETRESET)/_ = \1/'
edit internal/syscall/windows/at_windows.go 's/if TestDeleteatFallback/if true/'
echo "{\"Replace\": {$replaced}}" >"$tmp/overlay.json"

# Everything is compiled again for Windows, which is faster if third-party libraries are not inlined.
flags="${GOFLAGS:-} '-gcflags=all=-dwarf=false -l' -gcflags=std=-dwarf=false -gcflags=work=-dwarf=false"
flags+=" -overlay=$tmp/overlay.json -exec=$wine"
for_windows() {
	PATH=$tmp/go/bin:$PATH GOROOT=$tmp/go GOOS=windows GOARCH=amd64 GOFLAGS=$flags "$@"
}

mkdir "$WINEPREFIX"
{ "$server" --persistent && "$wine" winecfg -v win10; } </dev/null >"$tmp/log" 2>&1 || fail "Wine does not start: $(cat "$tmp/log")"

if [ $# -gt 0 ]; then
	for_windows go test "$@"
	exit
fi
for_windows go build -ldflags='-s -w' -o "$tmp/dlnode.exe" ./cmd/dlnode
for_windows scripts/system-tests.sh
go test ./internal/tests/e2e -count=1 -run '^TestWindowsAndLinux' -wine "$wine" -windows "$tmp/dlnode.exe"

#!/bin/sh
# Generates the Go code of the .proto files. With --check it only fails if the committed code differs, except in comments
# with the version of protoc. It needs protoc; go.mod has the versions of the plugins.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root"
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

go build -o "$tmp/protoc-gen-go" google.golang.org/protobuf/cmd/protoc-gen-go
go build -o "$tmp/protoc-gen-go-grpc" google.golang.org/grpc/cmd/protoc-gen-go-grpc

for proto in allreduce/rpc/internal/nodepb/node.proto internal/interop/internal/onnxpb/onnxpb.proto \
	observe/tensorboard/internal/eventpb/eventpb.proto; do
	dir=$(dirname "$proto")
	mkdir -p "$tmp/$dir"
	PATH="$tmp:$PATH" protoc -I "$dir" \
		--go_out="$tmp/$dir" --go_opt=paths=source_relative \
		--go-grpc_out="$tmp/$dir" --go-grpc_opt=paths=source_relative \
		"$(basename "$proto")"
	for f in "$tmp/$dir"/*.go; do
		committed=$dir/$(basename "$f")
		if [ "${1:-}" != --check ]; then
			cp "$f" "$committed"
		elif ! diff -u -I '^//.*protoc' "$committed" "$f"; then
			echo "$committed is not current: run scripts/generate.sh" >&2
			exit 1
		fi
	done
done

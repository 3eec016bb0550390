#!/bin/sh
# The tests of what depends on the operating system: files, processes, checkpoints, socket errors and the recorded bits. The workflow runs
# them on Windows, and make wine under Wine.
set -eu
go test -short -count=1 ./internal/sys/files ./internal/sys/memlimit ./internal/sys/shell ./internal/launch/supervise ./checkpoint \
	./internal/sys/clock ./internal/sys/cores ./internal/sys/desktop ./internal/sys/interrupt ./internal/sys/proc ./internal/node/rendezvous
go test -count=1 -run 'EndsInTheRecordedBits|APortInUse|UnreachableSeeds|ArchivesHaveTheSameFiles' ./internal/engine/step ./cluster ./internal/data/archive

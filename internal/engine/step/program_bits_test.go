package step

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// programSolo returns a Solo at the start of a job of testjobs.Programs, with its feed if it has one.
func programSolo(t *testing.T, p testjobs.Program, threads int) *Solo {
	t.Helper()
	task := must(openTraced(t, p.Traced))(t)
	var feed *batches.Block
	if p.Fed {
		feed = must(must(p.TensorFeed())(t).Decode(task.FeedLayout()))(t)
	}
	return fedSolo(t, task, task.Start(), feed, threads)
}

// finalProgramBits trains to the end, and returns what bitsFile has for a program: a digest of its variables and its
// logs. That of the state would also cover the compressed steps, whose bytes depend on the release of Go.
func finalProgramBits(t *testing.T, r *Solo) string {
	t.Helper()
	for !r.Done() {
		advance(t, r)
	}
	var values []byte
	for _, vector := range Vectors(r.state) {
		values = must(binary.Append(values, binary.LittleEndian, vector))(t)
	}
	for _, epoch := range r.state.History {
		values = must(binary.Append(values, binary.LittleEndian, slices.Concat(epoch.Train, epoch.Validation)))(t)
	}
	return fmt.Sprintf("%x", sha256.Sum256(values))
}

func TestEveryProgramJobEndsInTheRecordedBits(t *testing.T) {
	recorded := readBits(t)
	var added strings.Builder
	for _, p := range testjobs.Programs() {
		t.Run(p.Name, func(t *testing.T) {
			alone := programSolo(t, p, 1)
			got, version := finalProgramBits(t, alone), alone.task.Job.Numerics
			if other := finalProgramBits(t, programSolo(t, p, 3)); other != got {
				t.Errorf("three threads end in %s, and one in %s", other, got)
			}
			if want, ok := recorded[p.Name][version]; !ok && *record {
				fmt.Fprintf(&added, "%s %d %s\n", p.Name, version, got)
			} else if got != want {
				t.Errorf("it ends in %s, recorded is %q: for a new job, run with -record", got, want)
			}
		})
	}
	appendBits(t, added.String())
}

package main

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
)

// largeFrozenLayer is a job with 4 MB of frozen weights, which are not in a backbone.
const largeFrozenLayer = `data: {synthetic: {samples: 8, test_samples: 4, features: 3, classes: 2}}
model: [{dense: 1000}, {dense: {units: 1000, trainable: false}}, {dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy
checkpoint: {shared_base: true}
`

func TestTheListedSizeExcludesASharedBase(t *testing.T) {
	t.Parallel()
	s, dir := newSession(t), t.TempDir()
	s.run("train", writeFile(t, dir, "job.yaml", largeFrozenLayer), "--dir", dir, "--threads", "1", "--http", "off")
	var rows []checkpointRow
	check(t, json.Unmarshal([]byte(s.run("checkpoint", "ls", dir, "--json")), &rows))
	if n := rows[len(rows)-1].Bytes; n < 20e3 || n > 1e6 {
		t.Errorf("the checkpoint has %d bytes", n)
	}
}

func TestTrainEstimatesTheMemoryForAClusterIfItListens(t *testing.T) {
	t.Parallel()
	j, err := loadJob(writeFile(t, t.TempDir(), "job.yaml", largeFrozenLayer))
	check(t, err)
	task, err := run.Loader{}.Task(t.Context(), j, nil)
	check(t, err)
	for _, listen := range []bool{false, true} {
		var log strings.Builder
		c := startup.Config{Built: func(*step.Task) {}}
		n := &node{runCommand: runCommand{listen: listen}, out: &console{log: slog.New(slog.NewTextHandler(&log, nil))}}
		n.announceNeeds(&c)
		if c.Built(task); strings.Contains(log.String(), "GB in a cluster") != listen {
			t.Errorf("listen is %t: %s", listen, &log)
		}
	}
}

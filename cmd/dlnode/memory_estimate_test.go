package main

import (
	"encoding/json"
	"testing"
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

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// nightlyJob has a period for each day, and 10 steps for each part.
const nightlyJob = `name: job
data:
  csv:
    path: "%s"
    partitions: true
    in_place: true
    periods: {by: [dt], rows: 300, fit_until: "2026-03-01"}
    target: y
    ignore: [n, dt]
    missing: median
model: [{dense: {units: 8, activation: relu}}, {dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: 32, microbatch: 8}
shuffle: shards
checkpoint: {every_steps: 20, keep: 2}
`

const noNewParts = "the table has no new parts"

// A growingLog is a store whose table has two parts for each day, in the folder days and in s3://logs/days.
type growingLog struct {
	*store
	parts int
}

// withLog returns a scenario whose job.yaml reads the table at a path.
func withLog(table string, play func(*growingLog)) func(*desk) {
	return withStore(func(s *store) {
		writeFile(s.t, s.path(laptop), "folder.yaml", fmt.Sprintf(nightlyJob, "days"))
		writeFile(s.t, s.path(laptop), "job.yaml", fmt.Sprintf(nightlyJob, table))
		play(&growingLog{store: s})
	})
}

// grow appends some parts to the table.
func (g *growingLog) grow(parts int) {
	const rows = 320
	for range parts {
		dir, name := fmt.Sprintf("days/dt=2026-03-%02d", 1+g.parts/2), fmt.Sprintf("part-%d.parquet", g.parts%2)
		part, err := parquetfile.Encode(parquetfile.ClickLog(g.parts*rows, (g.parts+1)*rows), rows/4)
		check(g.t, err)
		check(g.t, os.MkdirAll(g.path(laptop, dir), 0o700))
		writeFile(g.t, g.path(laptop, dir), name, string(part))
		g.service.Add(dir+"/"+name, part)
		g.parts++
	}
}

// scratchSum returns the hash of the model that one process trains on the whole table at once.
func (g *growingLog) scratchSum() string {
	return g.as(laptop, fmt.Sprint("train folder.yaml --threads 1 --dir scratch-", g.parts)).exits(0).says(modelSum)
}

const uploads = "s3://logs/model"

// onNewMachine starts a node that has nothing but the bucket.
func (g *growingLog) onNewMachine() *deskCommand {
	dir, err := os.MkdirTemp(g.path(laptop), "night-")
	check(g.t, err)
	return g.as(laptop, "run job.yaml --threads 1 --checkpoints "+uploads+" --dir "+dir)
}

// untilUpload is like onNewMachine, and returns once the node has uploaded the checkpoint of a state version.
func (g *growingLog) untilUpload(version int) *deskCommand {
	manifest, before := fmt.Sprintf("/%012d/manifest.json", version), g.service.Names()
	isNew := func(name string) bool { return strings.HasSuffix(name, manifest) && !slices.Contains(before, name) }
	c := g.onNewMachine()
	g.await("the upload of "+manifest, func() bool { return slices.ContainsFunc(g.service.Names(), isNew) })
	return c
}

// uploaded returns the number of checkpoints of each night in the bucket, sorted.
func (g *growingLog) uploaded() (counts []int) {
	byNight := map[string]map[string]bool{}
	for _, name := range g.service.Names() {
		if checkpoint := path.Dir(name); strings.HasPrefix(name, "model/") {
			if byNight[path.Dir(checkpoint)] == nil {
				byNight[path.Dir(checkpoint)] = map[string]bool{}
			}
			byNight[path.Dir(checkpoint)][checkpoint] = true
		}
	}
	for _, checkpoints := range byNight {
		counts = append(counts, len(checkpoints))
	}
	slices.Sort(counts)
	return counts
}

// denying makes the bucket reject some requests while the result is true. It must be called before the first request.
func (g *growingLog) denying(matches func(*http.Request) bool) *atomic.Bool {
	denies := new(atomic.Bool)
	g.service.Before = func(w http.ResponseWriter, r *http.Request) bool {
		if !denies.Load() || !matches(r) {
			return false
		}
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		return true
	}
	return denies
}

// predictions returns what the model at a path predicts for the rows of the first day.
func (g *growingLog) predictions(model string) string {
	file := g.t.TempDir() + "/predictions.csv"
	g.as(laptop, "predict "+model+" days/dt=2026-03-01/part-0.parquet --output "+file).exits(0)
	return readFile(g.t, file)
}

func TestNightsContinueFromABucket(t *testing.T) {
	onDesks(t, map[string]func(*desk){
		"each night begins with an empty directory": withLog("s3://logs/days", func(g *growingLog) {
			g.grow(3)
			g.onNewMachine().exits(0)
			g.onNewMachine().exits(0, noNewParts)
			for range 3 {
				g.grow(2)
				// The node must wait, or its final checkpoint might replace one whose upload is pending.
				check(g.t, g.brake.Halt(g.dir, 25, 25))
				c := g.untilUpload(21) // step 20, after one evaluation
				g.release()
				c.exits(0, "continuing from the start of period")
				// The night before has only its final checkpoint. The last night also has its initial state.
				if got, want := g.uploaded(), []int{1, 3}; !slices.Equal(got, want) {
					g.t.Fatalf("the nights in the bucket have %v checkpoints, want %v", got, want)
				}
			}
			want := g.scratchSum()
			g.onNewMachine().exits(0, noNewParts, want)
			g.as(laptop, "eval "+uploads).exits(0, "2026-03-05")
			g.as(laptop, "export "+uploads+" model.onnx").exits(0)
			if g.predictions(uploads) != g.predictions("scratch-9") {
				g.t.Error("the bucket predicts with another model than that of the last night")
			}
		}),
		"a directory is older than the bucket": withLog("s3://logs/days", func(g *growingLog) {
			const command = "run job.yaml --threads 1 --checkpoints " + uploads
			g.grow(3)
			g.as(laptop, command).exits(0)
			g.grow(3)
			g.onNewMachine().exits(0)
			g.as(laptop, command).exits(0, noNewParts, g.scratchSum())
			g.grow(1)
			g.as(laptop, command).exits(0, "continuing from the start of period 3", g.scratchSum())
		}),
		"an unfinished night replaces nothing": withLog("s3://logs/days", func(g *growingLog) {
			g.grow(3)
			g.onNewMachine().exits(0)
			before, want := g.service.Names(), g.predictions(uploads)
			g.grow(12)
			// The checkpoint of step 40 must be the first: it is skipped if an earlier one is still being written.
			job := readFile(g.t, g.path(laptop, "job.yaml"))
			writeFile(g.t, g.path(laptop), "job.yaml", strings.Replace(job, "every_steps: 20", "every_steps: 40", 1))
			g.slow()
			g.untilUpload(42).signal(syscall.SIGKILL).code() // step 40, after two evaluations
			for _, name := range before {
				if !slices.Contains(g.service.Names(), name) {
					g.t.Errorf("%s was removed", name)
				}
			}
			if g.predictions(uploads) != want {
				g.t.Error("the bucket predicts with another model than that of the finished night")
			}
			g.release()
			g.grow(1)
			g.onNewMachine().exits(0, "continuing from the start of period 3", g.scratchSum())
			if got := g.uploaded(); len(got) != 2 {
				g.t.Errorf("the nights in the bucket have %v checkpoints, want two nights", got)
			}
		}),
		"a failure of the bucket is no corruption": withLog("s3://logs/days", func(g *growingLog) {
			denies := g.denying(func(r *http.Request) bool { return path.Ext(r.URL.Path) == ".safetensors" })
			g.grow(3)
			g.onNewMachine().exits(0)
			g.grow(1)
			denies.Store(true)
			c := g.onNewMachine()
			if c.code() == 0 || strings.Contains(c.String(), "corrupt") || strings.Contains(c.String(), "intact") {
				g.t.Errorf("the node has exited with %d:\n%s", c.code(), c)
			}
			c.says("AccessDenied")
		}),
	})
}

func TestNightsContinueOnHosts(t *testing.T) {
	everyNight := func(g *growingLog) {
		g.giveKey("a", fakes3.Key)
		g.giveKey("b", fakes3.Key)
		g.grow(3)
		for _, hosts := range []string{"a,b", "a", "a", "a", "a,b"} {
			c := g.train(hosts).exits(0, g.scratchSum())
			if strings.Contains(c.String(), "warning: cannot") {
				g.t.Errorf("a host has a problem:\n%s", c)
			}
			g.isClean()
			g.grow(1)
		}
		want := g.train("b").exits(0, g.scratchSum()).says(modelSum)
		g.train("a,b").exits(0, noNewParts, want)
		g.isClean()
		if nights := g.find("laptop/runs/job/checkpoints/*/0*[1-9]*"); len(nights) > 3 {
			g.t.Errorf("the laptop has the checkpoints %s", nights)
		}
	}
	onDesks(t, map[string]func(*desk){
		"a folder": withLog("days", everyNight),
		"a bucket": withLog("s3://logs/days", everyNight),
		"old parts are neither read nor copied": withLog("days", func(g *growingLog) {
			g.grow(6)
			g.train("a").exits(0)
			g.grow(2)
			want := g.scratchSum()
			for _, path := range g.find("laptop/days/dt=2026-03-0[12]/*") {
				check(g.t, os.WriteFile(path, make([]byte, len(readFile(g.t, path))), 0o600))
			}
			g.train("b").exits(0, want)
		}),
		"a bad day stops the hosts until it is excluded": withLog("days", func(g *growingLog) {
			g.grow(8)
			g.train("a,b").exits(0)
			want := g.predictions("runs/job")
			g.grow(4)
			for _, path := range g.find("laptop/days/dt=2026-03-05/*") {
				rows := parquetfile.ClickLog(0, 320)
				for _, row := range rows[1:] {
					row[slices.Index(rows[0], "price")] += "1e9"
				}
				part, err := parquetfile.Encode(rows, 320)
				check(g.t, err)
				check(g.t, os.WriteFile(path, part, 0o600))
			}
			g.train("a,b").exits(5, "2026-03-05, scores far worse")
			if g.predictions("runs/job") != want {
				g.t.Error("the failed night has replaced the model")
			}
			job := strings.Replace(fmt.Sprintf(nightlyJob, "days"), "rows: 300", "rows: 300, exclude: [2026-03-05]", 1)
			writeFile(g.t, g.path(laptop), "job.yaml", job)
			writeFile(g.t, g.path(laptop), "folder.yaml", job)
			g.train("a,b").exits(0, g.scratchSum())
			g.isClean()
		}),
		"a host fails in a night, and misses three more": withLog("days", func(g *growingLog) {
			g.grow(15)
			g.slow()
			c := g.train("a,b")
			c.says("continues without this computer")
			check(g.t, os.Rename(g.path("b"), g.path("away")))
			g.powerOff("b")
			g.release()
			leftover := c.exits(0).says(`dlnode (runs remove .*)`)
			for range 3 {
				g.grow(1)
				g.train("a,b").exits(0)
			}
			check(g.t, os.Rename(g.path("away"), g.path("b")))
			g.grow(1)
			g.train("a,b").exits(0, `2 nodes \(a, b\)`, g.scratchSum())
			g.as(laptop, leftover).exits(0)
			g.isClean()
		}),
		"all nights have the same Kubernetes objects": withLog("days", func(g *growingLog) {
			const kubectl = "#!/bin/sh\nfor dir; do :; done\ncat \"$dir/kustomization.yaml\"\n"
			check(g.t, os.Chmod(writeFile(g.t, g.dir, "kubectl", kubectl), 0o700))
			name := func() string {
				const command = "train job.yaml --kubernetes 2 --image dlnode --print-manifests"
				return g.as(laptop, command).exits(0).says(`job-[0-9a-f]{6}`)
			}
			g.grow(3)
			first := name()
			if g.grow(1); name() != first {
				g.t.Errorf("the objects were %s, and are now %s", first, name())
			}
		}),
		"parts arrive while the client is away": withLog("days", func(g *growingLog) {
			g.grow(3)
			g.train("a,b").exits(0)
			g.grow(12)
			g.slow()
			g.train("a,b").detach()
			g.grow(2)
			g.release()
			g.train("a,b").exits(0, "looking for newer parts", g.scratchSum())
			g.isClean()
		}),
	})
}

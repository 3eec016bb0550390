package e2e

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A run or a search on hosts ends with the files of a local one, and the same commands work on them.
func TestARemoteRunEndsAsALocalOneDoes(t *testing.T) {
	uses := []string{
		"history RUN", "explain RUN", "eval RUN", "audit RUN", "checkpoint verify RUN", "checkpoint list RUN",
		"export RUN RUN.onnx",
	}
	searchUses := []string{"tune show RUN", "eval RUN", "export RUN RUN.onnx"}
	const localRun, localSearch = "train job.yaml --threads 1 --tensorboard", "tune search.yaml -n 1 --threads 1"

	onDesks(t, map[string]func(*desk){
		"a run": func(d *desk) {
			d.slow()
			kept := d.train("a --tensorboard").finishesUnattended("checkpoints")
			d.train("a --tensorboard").exits(0)
			d.hasKept("runs/job/checkpoints", kept)
			d.endsAs(localRun, "runs/job", uses)
		},
		"a run on two hosts": func(d *desk) {
			d.train("a,b --tensorboard").exits(0)
			d.endsAs(localRun, "runs/job", uses)
		},
		"a run that moves to another host": func(d *desk) {
			d.slow()
			d.train("a --tensorboard").detach()
			d.reachesBrake()
			c := d.train("b --tensorboard")
			c.says("a may now be turned off")
			d.turnOff("a")
			d.release()
			c.exits(0)
			if kept := d.versions("laptop/runs/job/checkpoints"); len(kept) > 4 {
				d.t.Errorf("the job keeps 4 checkpoints, but the directory has %s", kept)
			}
			d.start("audit runs/job --from-start --sample 0").exits(0, "120 of 120 steps agree")
		},
		"a search": func(d *desk) {
			d.slow()
			kept := d.tune("a").finishesUnattended("search/trials/*/checkpoints")
			d.tune("a").exits(0)
			d.hasKept("runs/job-tune/trials/*/checkpoints", kept)
			d.endsAs(localSearch, "runs/job-tune", searchUses)
		},
		"a search that moves to another host": func(d *desk) {
			d.slow()
			d.tune("a").detach()
			d.awaitTrial()
			c := d.tune("b")
			c.says("a may now be turned off")
			if d.find("b/"+firstTrial) == nil {
				d.t.Errorf("b has not got the trial of a:\n%s", c)
			}
			d.turnOff("a")
			d.release()
			c.endsLike(localSearch, searchSums)
		},
	})
}

func TestStatusSaysThatARunOnHostsHasFinished(t *testing.T) {
	onDesks(t, map[string]func(*desk){
		"before and after it is fetched": func(d *desk) {
			d.slow()
			d.train("a").finishesUnattended("checkpoints")
			d.start("status runs/job").exits(0, "job: finished")
			d.train("a").exits(0)
			d.start("status runs/job").exits(2, "the run in runs/job has finished at step 120")
		},
		"if its host no longer answers": func(d *desk) {
			d.slow()
			d.train("a").finishesUnattended("checkpoints")
			d.start("fetch runs/job").exits(0)
			d.turnOff("a")
			d.start("status runs/job").exits(1, "the run in runs/job has finished at step 120")
		},
	})
}

const searchSums = `(?s)trials SHA-256.*model SHA-256 +\w+`

// endsLike checks that a command succeeds, and prints the same hashes as an uninterrupted one on the laptop.
func (c *deskCommand) endsLike(local, sums string) {
	c.t.Helper()
	got := c.exits(0).says(sums)
	if want := c.start(local + " --dir here").exits(0).says(sums); got != want {
		c.t.Errorf("the command ends with\n%s\nbut on one machine with\n%s", got, want)
	}
}

// firstTrial matches the checkpoints of the first trial in the home of a host.
const firstTrial = ".dlnode/runs/*/run/search/trials/000/checkpoints/*/0*"

func (d *desk) awaitTrial() {
	d.t.Helper()
	d.await("a checkpoint of the first trial", func() bool { return d.find("a/"+firstTrial) != nil })
}

// finishesUnattended detaches a command, and returns the checkpoints with which its work ends on the host a.
func (c *deskCommand) finishesUnattended(checkpoints string) (kept []string) {
	c.t.Helper()
	c.detach()
	c.release()
	c.await("the end", func() bool { return c.processes("a", "") == nil })
	return c.versions("a/.dlnode/runs/*/run/" + checkpoints)
}

// versions returns the names of the checkpoints in the directories that match a pattern.
func (d *desk) versions(pattern string) (all []string) {
	for _, path := range d.find(pattern + "/*/0*") {
		all = append(all, filepath.Base(path))
	}
	return all
}

// hasKept checks that the directories of the laptop that match a pattern have some checkpoints.
func (d *desk) hasKept(pattern string, want []string) {
	d.t.Helper()
	if got := d.versions(laptop + "/" + pattern); !slices.Equal(got, want) || len(want) < 2 {
		d.t.Errorf("the checkpoints %s have arrived, but the host had %s", got, want)
	}
}

// turnOff takes a host away for good.
func (d *desk) turnOff(host string) {
	d.powerOff(host)
	check(d.t, os.Rename(d.path(host), d.path(host+"-off")))
}

// endsAs runs a command on the laptop alone, and compares its directory with one that was fetched. In both, each of
// the uses must succeed.
func (d *desk) endsAs(local, fetched string, uses []string) {
	d.t.Helper()
	d.isClean()
	d.start(local + " --dir here").exits(0)
	want, got := d.contents("here"), d.contents(fetched)
	if diff := cmp.Diff(withoutVersions(want), withoutVersions(got)); diff != "" {
		d.t.Fatalf("the files differ (-local +fetched):\n%s", diff)
	}
	for name := range want {
		if content, both := got[name]; both && reproducible.MatchString(name) && content != want[name] {
			d.t.Errorf("%s differs from that of the local run", name)
		}
	}
	for _, use := range uses {
		for _, dir := range []string{"here", fetched} {
			d.start(strings.ReplaceAll(use, "RUN", dir)).exits(0)
		}
	}
}

var (
	// reproducible matches the files that don't depend on when and where they were written.
	reproducible = regexp.MustCompile(`checkpoints/|(scores|result|origin)\.json$|\.yaml$`)
	// ofOneNode matches the parts of a path that name a node or a process.
	ofOneNode = regexp.MustCompile(`^node-[ab]/|tfevents.*`)
	version   = regexp.MustCompile(`/\d{12}/`)
)

// withoutVersions returns the paths of some files without the versions of checkpoints, since a fast run skips some.
func withoutVersions(contents map[string]string) []string {
	paths := map[string]bool{}
	for path := range contents {
		paths[version.ReplaceAllString(path, "/VERSION/")] = true
	}
	return slices.Sorted(maps.Keys(paths))
}

// contents returns the files in a directory of the laptop, by their paths without the names of hosts and processes.
func (d *desk) contents(dir string) map[string]string {
	all, root := map[string]string{}, d.path(laptop, dir)
	check(d.t, fs.WalkDir(os.DirFS(root), ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			all[ofOneNode.ReplaceAllString(path, "")] = readFile(d.t, filepath.Join(root, path))
		}
		return err
	}))
	return all
}

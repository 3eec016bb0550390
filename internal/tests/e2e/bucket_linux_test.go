package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/train/report"
)

// tableJob has 40 steps in each of its 3 epochs, so the brake of a desk suits it.
const tableJob = `name: job
data: {csv: {path: "%s", in_place: true, target: y, ignore: [n], missing: median, test_split: 0.2}}
validation: {split: 0.2}
model: [{dense: {units: 8, activation: relu}}, {dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: 64, microbatch: 8}
shuffle: shards
epochs: 3
checkpoint: {every_steps: 20}
`

const storeSecret = "k7Qw2mZp9xLr4VbT8nHc3JdY6sFg1AeU"

// A store is a desk whose laptop has a table in the folder logs, and the same table in the bucket s3://logs. Its
// machines have no access until they are given a key.
type store struct {
	*desk
	service  *fakes3.Server
	down     atomic.Bool
	rejects  func(machine string, r *http.Request) bool // may be nil
	requests map[string]*atomic.Int64                   // by machine
}

func newStore(d *desk) *store {
	s := &store{desk: d, service: &fakes3.Server{Bucket: "logs"}, requests: map[string]*atomic.Int64{}}
	check(d.t, os.Mkdir(d.path(laptop, "logs"), 0o700))
	for i := range 4 {
		part := s.addPart(fmt.Sprintf("part-%d.parquet", i), 1000*i)
		writeFile(d.t, d.path(laptop, "logs"), fmt.Sprintf("part-%d.parquet", i), part)
	}
	writeFile(d.t, d.path(laptop), "folder.yaml", fmt.Sprintf(tableJob, "logs"))
	s.writeJob("s3://logs")
	s.giveKey(laptop, fakes3.Key)
	return s
}

// addPart puts 1000 rows into the bucket, and returns their file.
func (s *store) addPart(name string, first int) string {
	part, err := parquetfile.Encode(parquetfile.ClickLog(first, first+1000), 100)
	check(s.t, err)
	s.service.Add(name, part)
	return string(part)
}

// writeJob writes job.yaml and search.yaml.
func (s *store) writeJob(path string) {
	job := fmt.Sprintf(tableJob, path)
	writeFile(s.t, s.path(laptop), "job.yaml", job)
	writeFile(s.t, s.path(laptop), "search.yaml", strings.Replace(job, "0.001", "{min: 0.001, max: 0.01}", 1)+
		"tune: {objective: val_loss, trials: 2, stop: none}\n")
}

// giveKey writes the AWS settings in the home of a machine, with an endpoint that counts its requests.
func (s *store) giveKey(machine, key string) {
	count := new(atomic.Int64)
	s.requests[machine] = count
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if count.Add(1); s.down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if s.rejects != nil && s.rejects(machine, r) {
			r.Header.Del("Authorization")
		}
		s.service.ServeHTTP(w, r)
	}))
	s.t.Cleanup(server.Close)
	check(s.t, os.MkdirAll(s.path(machine, ".aws"), 0o700))
	const config = "[default]\nendpoint_url = %s\naws_access_key_id = %s\naws_secret_access_key = any\n"
	writeFile(s.t, s.path(machine, ".aws"), "config", fmt.Sprintf(config, server.URL, key))
}

// as starts dlnode with the home and the cache of a machine, and without the AWS variables of the test.
func (s *store) as(machine, args string) *deskCommand {
	var words []string
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "XDG_") {
			words = append(words, "-u", name)
		}
	}
	words = append(words, "HOME="+s.path(machine), "DLNODE_DATA="+s.path(machine, "cache"))
	words = append(words, "DLNODE_SECRET="+storeSecret, program)
	return s.exec("env", append(words, strings.Fields(args)...)...)
}

func (s *store) train(hosts string) *deskCommand {
	return s.as(laptop, "train job.yaml --threads 1 --bind 127.0.0.1:0 --no-standby --hosts "+hosts)
}

// localSum returns the hash of the model that one process trains on the folder.
func (s *store) localSum() string {
	return s.as(laptop, "train folder.yaml --threads 1 --dir here").exits(0).says(modelSum)
}

// forgetRows empties the cache of row groups of a machine.
func (s *store) forgetRows(machine string) {
	check(s.t, filepath.WalkDir(s.path(machine), func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".rows" {
			err = errors.Join(os.Truncate(path, 0), files.Remove(path)) // the node may have it open
		}
		return files.IgnoreMissing(err) // a node is replacing its files
	}))
}

func withStore(play func(*store)) func(*desk) { return func(d *desk) { play(newStore(d)) } }

func TestHostsTrainOnATableInPlace(t *testing.T) {
	onDesks(t, map[string]func(*desk){
		"hosts without access are named before the start": withStore(func(s *store) {
			s.giveKey("b", "unknown")
			s.train("a,b").exits(1, "not started, since a, b cannot read the data", "a: .*no credentials found",
				"b: .*InvalidAccessKeyId", `~/\.aws/credentials`)
			s.isClean()
		}),
		"hosts read the bucket themselves": withStore(func(s *store) {
			s.giveKey("a", fakes3.Key)
			s.slow()
			s.train("a").detach()
			s.addPart("later.parquet", 4000)
			s.as(laptop, "status runs/job").exits(0)
			c := s.train("a,b")
			c.says("b is left out: it cannot read the data: .*no credentials found")
			c.signal(syscall.SIGTERM).exits(0)

			s.giveKey("b", fakes3.Key)
			c = s.train("a,b")
			c.says("since it has been copied to a, b")
			const forProbe = 4 // the region, a listing, and a footer in two requests
			s.await("b to read the table", func() bool { return s.requests["b"].Load() > forProbe })
			s.reachesBrake()
			s.as(laptop, "stop runs/job").exits(0)
			c.code()
			s.release()
			c = s.train("a,b").exits(0, "Scores on 800 test records", "does not read 1 other Parquet file")
			if strings.Contains(c.String(), "warning: cannot") {
				s.t.Errorf("a host has a problem:\n%s", c)
			}
			c.exits(0, s.localSum())
			s.as(laptop, "eval runs/job").exits(0, "800 ")
			s.isClean()
		}),
		"a node that restarts in an outage waits for the bucket": withStore(func(s *store) {
			s.giveKey("a", fakes3.Key)
			s.slow()
			c := s.train("a")
			c.says("continues without this computer")
			s.down.Store(true)
			s.signalNode("a", syscall.SIGKILL)
			c.says("waiting for data: .*list s3://logs")
			s.down.Store(false)
			s.release()
			c.exits(0, s.localSum())
		}),
		"a search reads the bucket": withStore(func(s *store) {
			s.giveKey("a", fakes3.Key)
			const search = "tune search.yaml --workers 1 --threads 1 "
			got := s.as(laptop, search+"--bind 127.0.0.1:0 --hosts a").exits(0).says(searchSums)
			if want := s.as(laptop, search+"--dir here").exits(0).says(searchSums); got != want {
				s.t.Errorf("the search ends with\n%s\nbut on one machine with\n%s", got, want)
			}
		}),
		"a local folder is copied before the client may leave": withStore(func(s *store) {
			s.writeJob("logs")
			s.survivesAlone()
		}),
		"packed data with shards is copied before the client may leave": withStore(func(s *store) {
			job := deskJob + "shuffle: shards\n"
			writeFile(s.t, s.path(laptop), "folder.yaml", job)
			s.as(laptop, "data pack folder.yaml packed").exits(0)
			const synthetic = "synthetic: {samples: 400, features: 64, classes: 4}"
			writeFile(s.t, s.path(laptop), "job.yaml", strings.Replace(job, synthetic, "packed: {path: packed}", 1))
			s.survivesAlone()
		}),
	})
}

// survivesAlone checks that the host that was not seeded finishes the run, once the client has said that it may leave.
func (s *store) survivesAlone() {
	s.slow()
	c := s.train("a,b")
	seeded := c.says(`sending the run to (\w)`)
	other := map[string]string{"a": "b", "b": "a"}[seeded]
	c.detach()
	s.powerOff(seeded)
	s.release()
	s.await("the end", func() bool { return s.processes(other, "") == nil })
	s.train(other).exits(0, s.localSum())
}

// The model of a bucket is that of a folder, with a kill, an outage, and nodes that get their shards from their peers.
func TestABucketGivesTheModelOfAFolder(t *testing.T) {
	inParallel(t)
	s := newStore(newDesk(t))
	start := func(name, args string) *deskCommand {
		s.giveKey(name, fakes3.Key)
		return s.as(name, fmt.Sprintf("%s --name %s --dir ../%[2]s/run --threads 1 --no-standby --events", args, name))
	}
	s.slow()
	first := start("first", "run job.yaml")
	join := "run job.yaml --join " + first.says(`"gossip":"(.*?)"`)
	victim := start("victim", join)
	first.says(`"world":2`)
	s.addPart("later.parquet", 4000)
	nodes := []*deskCommand{
		first,
		start("late", join),
		start("peers", join+" --data peers"),
		start("invited", "join --bind 127.0.0.1:0 --grpc 127.0.0.1:0 "+first.says(`"grpc":"(.*?)"`)),
	}
	first.says(`"world":5`)

	s.down.Store(true)
	victim.signal(syscall.SIGKILL).code()
	s.forgetRows("first")
	s.forgetRows("late")
	s.forgetRows("peers")
	s.forgetRows("invited")
	s.release()
	first.says(`waiting for data: .*s3://logs/part-\d\.parquet`)
	first.says(`(?:step \d+ waits|is waiting) for shard`) // of itself, or of the member that it waits for
	s.down.Store(false)

	want := s.localSum()
	for _, node := range nodes {
		node.exits(0, `"model_sha256":"`+want)
	}
	for _, guest := range []string{"peers", "invited"} {
		if n := s.requests[guest].Load(); n > 0 {
			t.Errorf("the node %s has sent %d requests to the bucket", guest, n)
		}
	}
}

const packedJob = `name: job
data: {packed: {path: "%s"}}
validation: none
model: [{dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
batch: {global: 64, microbatch: 8}
steps_per_epoch: 10
epochs: 1
`

// The job has no shards, so each node needs all blocks.
func TestANodeWhoseKeyExpiresReadsPackedDataFromAnother(t *testing.T) {
	inParallel(t)
	s := newStore(newDesk(t))
	rows, err := parquetfile.Encode(parquetfile.ClickLog(0, 60_000), 10_000)
	check(t, err)
	writeFile(t, s.path(laptop), "rows.parquet", string(rows))
	writeFile(t, s.path(laptop), "rows.yaml", strings.Replace(packedJob, `packed: {path: "%s"}`,
		"csv: {path: rows.parquet, target: y, ignore: [n], missing: median, test_split: 0}", 1))
	s.as(laptop, "data pack rows.yaml packed").exits(0)
	packed := os.DirFS(s.path(laptop, "packed"))
	check(t, fs.WalkDir(packed, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := fs.ReadFile(packed, name)
		s.service.Add("packed/"+name, content)
		return err
	}))
	writeFile(t, s.path(laptop), "folder.yaml", fmt.Sprintf(packedJob, "packed"))
	writeFile(t, s.path(laptop), "job.yaml", fmt.Sprintf(packedJob, "s3://logs/packed"))

	var blocks atomic.Int64 // that the second node has asked for
	s.rejects = func(machine string, r *http.Request) bool {
		return machine == "second" && r.Header.Get("Range") != "" && blocks.Add(1) > 1
	}
	start := func(name, args string) *deskCommand {
		s.giveKey(name, fakes3.Key)
		const flags = "--threads 1 --no-standby --events --expect 2"
		return s.as(name, fmt.Sprintf("run job.yaml --name %s --dir ../%[1]s/run %s %s", name, flags, args))
	}
	first := start("first", "")
	second := start("second", "--join "+first.says(`"gossip":"(.*?)"`))
	want := `"model_sha256":"` + s.localSum()
	second.exits(0, "other nodes send it", want)
	first.exits(0, want)
}

// The rejected node is the first by name, which otherwise assesses the model for all.
func TestANodeWhoseKeyIsRejectedCountsAsOneWithoutData(t *testing.T) {
	inParallel(t)
	s := newStore(newDesk(t))
	var expired atomic.Bool
	s.rejects = func(machine string, _ *http.Request) bool { return machine == "first" && expired.Load() }
	start := func(name, args string) *deskCommand {
		s.giveKey(name, fakes3.Key)
		const flags = "--threads 1 --no-standby --events --expect 2"
		return s.as(name, fmt.Sprintf("run job.yaml --name %s --dir ../%[1]s/run %s %s", name, flags, args))
	}
	s.slow()
	first := start("first", "")
	second := start("second", "--join "+first.says(`"gossip":"(.*?)"`))
	first.says(`"step":[1-9]\d`)

	expired.Store(true)
	s.forgetRows("first")
	first.says("other nodes send it")
	lacksData := regexp.MustCompile(`(?m)^first +no +yes`)
	s.await("the status to show it", func() bool {
		return lacksData.MatchString(s.as("second", "status ../second/run").exits(0).String())
	})

	s.release()
	want := `"model_sha256":"` + s.localSum()
	if output := second.exits(0, "baseline", want).String(); strings.Contains(output, "could not be compared") {
		t.Errorf("the other node has failed to assess the model:\n%s", output)
	}
	if output := first.exits(0, want).String(); strings.Contains(output, "baseline") {
		t.Errorf("the rejected node has assessed the model:\n%s", output)
	}
}

// The other nodes have cached only their own shards. They cannot help the first, and learn of the outage only from it.
func TestAnOutageOfTheBucketHasNoRateAndNoETA(t *testing.T) {
	inParallel(t)
	s := newStore(newDesk(t))
	const window = "shuffle_window: 200\n" // without one, no time counts in which a node loads rows
	writeFile(t, s.path(laptop), "folder.yaml", fmt.Sprintf(tableJob, "logs")+window)
	writeFile(t, s.path(laptop), "job.yaml", fmt.Sprintf(tableJob, "s3://logs")+window)
	start := func(name, args string) *deskCommand {
		s.giveKey(name, fakes3.Key)
		const flags = "--threads 1 --no-standby --events --expect 4 --all-reduce ring"
		return s.as(name, fmt.Sprintf("run job.yaml --name %s --dir ../%[1]s/run %s %s", name, flags, args))
	}
	s.slow()
	first := start("first", "")
	join := "--join " + first.says(`"gossip":"(.*?)"`)
	nodes := []*deskCommand{first, start("second", join), start("third", join), start("fourth", join)}
	awaitAll := func(what string, holds func(report.Progress) bool) {
		for _, node := range nodes {
			s.await(what, func() bool { return holds(node.latestProgress()) })
		}
	}
	hasPace := func(p report.Progress) bool { return p.Rate > 0 || p.Left > 0 }
	awaitAll("a rate or an ETA in the second epoch", func(p report.Progress) bool {
		return p.Step > brakeStep && hasPace(p)
	})

	s.down.Store(true)
	s.forgetRows("first")
	s.await("the wait", func() bool { return strings.Contains(first.latestProgress().Waiting, "503") })
	awaitAll("neither a rate nor an ETA", func(p report.Progress) bool { return !hasPace(p) })
	s.down.Store(false)
	awaitAll("a rate or an ETA after the outage", hasPace)
	s.release()
	want := `"model_sha256":"` + s.localSum()
	for _, node := range nodes {
		node.exits(0, want)
	}
}

// latestProgress returns the last progress that a node with --events has printed.
func (c *deskCommand) latestProgress() (p report.Progress) {
	for text := range strings.Lines(c.String()) {
		var line report.Line
		if json.Unmarshal([]byte(text), &line) == nil && line.Progress != nil { // the log has other lines
			p = *line.Progress
		}
	}
	return p
}

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A site is three hosts, a, b and c, that have only sshd, and a laptop that reaches only their port 22. The laptop has chats and a tiny
// model. All runs are slow until release is called.
type site struct {
	*rig.Network
	t      *testing.T
	dir    string
	laptop string // its working directory
	brake  brake.File

	variables map[string]string // further ones of each host's logins, as NAME=value with spaces between them
}

var hostNames = []string{"a", "b", "c"}

// trainChats is the command of all tests, with a data file whose name a shell would split and expand.
var trainChats = []string{"train", "my $chats;.jsonl", "--from", "llama", "--epochs", "24", "--machines", "3", "--output", "chats.yaml"}

// newSite starts sshd on some of the hosts.
func newSite(t *testing.T, up ...string) *site {
	inParallel(t)
	if _, err := exec.LookPath("sshd"); err != nil {
		t.Skip("needs OpenSSH: ", err)
	}
	s := &site{Network: newNetwork(t, len(hostNames)+1), t: t, dir: t.TempDir()}
	s.laptop, s.brake = filepath.Join(s.dir, "laptop"), brake.File(filepath.Join(s.dir, "brake"))
	check(t, s.Configure(len(hostNames), "rule add pref 10 ipproto tcp dport 22 lookup main", "rule add pref 20 prohibit"))
	check(t, s.brake.Slow(s.dir, 500*time.Millisecond))
	check(t, os.CopyFS(filepath.Join(s.laptop, "llama"), os.DirFS("../../family/testdata/llama")))
	writeFile(t, s.laptop, "llama/chat_template.jinja", "{% for m in messages %}{{ m.content + eos_token }}{% endfor %}")
	s.writeChats(200)

	key := filepath.Join(s.dir, "key") // of the user and of all hosts
	output(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key))
	config := fmt.Sprintf("User tester\nIdentityFile %s\nIdentitiesOnly yes\nUserKnownHostsFile %s\n", key, filepath.Join(s.dir, "known"))
	config += "RequestTTY yes\nRemoteCommand tmux new\n" // scp works with these
	var known string
	for i, name := range hostNames {
		config += fmt.Sprintf("Host %s\n  HostName %s\n", name, s.IP(i))
		known += s.IP(i) + " " + readFile(t, key+".pub")
		check(t, os.Mkdir(s.home(name), 0o700))
		t.Cleanup(func() { s.powerOff(name) })
	}
	t.Cleanup(func() { describeHosts(t, s.dir) })
	writeFile(t, s.dir, "known", known)
	ssh, err := exec.LookPath("ssh")
	check(t, err)
	check(t, os.Chmod(writeFile(t, s.dir, "ssh", fmt.Sprintf("#!/bin/sh\nexec %s -F %s \"$@\"\n", ssh, writeFile(t, s.dir, "config", config))), 0o700))
	for _, name := range up {
		s.powerOn(name)
	}
	return s
}

func (s *site) home(host string) string { return filepath.Join(s.dir, host) }

func (s *site) writeChats(n int) {
	var text strings.Builder
	words := []string{"good", "the", "bad", "film", "a"}
	for i := range n {
		fmt.Fprintf(&text, `{"prompt": "%s %s %s %s", "completion": "%[1]s"}`+"\n", words[i%5], words[i/5%5], words[i/25%5], words[i/125%5])
	}
	writeFile(s.t, s.laptop, trainChats[1], text.String())
}

// powerOn starts sshd with a user of its own, whose login shell prints a greeting.
func (s *site) powerOn(host string) {
	sshd, err := exec.LookPath("sshd")
	check(s.t, err)
	login := writeFile(s.t, s.dir, "login-"+host, "#!/bin/sh\nprintf Welcome\nexec /bin/sh \"$@\"\n")
	check(s.t, os.Chmod(login, 0o700))
	passwd := writeFile(s.t, s.dir, "passwd-"+host, fmt.Sprintf("tester:*:0:0::%s:%s\nsshd:*:65534:65534::/run/sshd:/bin/false\n", s.home(host), login))
	log, key := filepath.Join(s.dir, host+".log"), filepath.Join(s.dir, "key")
	p, err := rig.Command{Name: "sshd", Log: log, Stdout: io.Discard, Argv: append(s.Exec(slices.Index(hostNames, host)),
		"sh", "-c", `mount --bind "$0" /etc/passwd && mount -t tmpfs -o mode=755 tmpfs /run && mkdir /run/sshd && exec "$@"`, passwd,
		sshd, "-D", "-e", "-f", "/dev/null", "-h", key, "-o", "AuthorizedKeysFile="+key+".pub", "-o", "StrictModes=no", "-o", "PidFile=none",
		"-o", "SetEnv="+brake.Variable+"="+string(s.brake)+" GOMAXPROCS=1 "+s.variables[host],
	)}.Start()
	check(s.t, err)
	s.until(p, log, "Server listening")
}

// processes returns the command lines of a host's processes, by ID.
func (s *site) processes(host string) map[int]string {
	all := map[int]string{}
	namespace := s.Exec(slices.Index(hostNames, host))[3]
	for word := range strings.FieldsSeq(output(s.t, exec.Command("ip", "netns", "pids", namespace))) {
		pid, err := strconv.Atoi(word)
		check(s.t, err)
		if line, err := os.ReadFile("/proc/" + word + "/cmdline"); err == nil { // otherwise it has just exited
			all[pid] = strings.ReplaceAll(string(line), "\x00", " ")
		}
	}
	return all
}

// powerOff kills all processes of a host.
func (s *site) powerOff(host string) {
	for all := s.processes(host); len(all) > 0; all = s.processes(host) {
		for pid := range all {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
		}
	}
}

// A command runs on the laptop.
type command struct {
	*rig.Process
	s   *site
	log string // has both of its streams
}

func (s *site) start(args ...string) command {
	log, err := os.CreateTemp(s.dir, "laptop-*.log")
	check(s.t, err)
	check(s.t, log.Close())
	p, err := rig.Command{
		Name: "laptop", Dir: s.laptop, Log: log.Name(), Stdout: io.Discard, Env: []string{"PATH=" + s.dir + ":" + os.Getenv("PATH")},
		Argv: slices.Concat(s.Exec(len(hostNames)), []string{"sh", "-c", `exec "$0" "$@" >&2`, program}, args),
	}.Start()
	check(s.t, err)
	cleanUp(s.t, p.Close)
	return command{p, s, log.Name()}
}

func (s *site) train(flags ...string) command { return s.start(slices.Concat(trainChats, flags)...) }

// until waits for a match in the log of a process, and returns its last group.
func (s *site) until(p *rig.Process, log, pattern string) string {
	s.t.Helper()
	for deadline := time.Now().Add(*timeout); ; time.Sleep(5 * time.Millisecond) {
		running := p.Running()
		text := readFile(s.t, log)
		if match := regexp.MustCompile(pattern).FindStringSubmatch(text); match != nil {
			return match[len(match)-1]
		}
		if !running || time.Now().After(deadline) {
			s.t.Fatalf("no match for %q in:\n%s", pattern, text)
		}
	}
}

func (c command) says(pattern string) string {
	c.s.t.Helper()
	return c.s.until(c.Process, c.log, pattern)
}

// exits waits for an exit code, and for matches in the output.
func (c command) exits(code int, patterns ...string) {
	c.s.t.Helper()
	select {
	case <-c.Done():
	case <-time.After(*timeout):
	}
	if c.Running() || c.ExitCode() != code {
		c.s.t.Fatalf("the command has not exited with %d:\n%s", code, readFile(c.s.t, c.log))
	}
	for _, pattern := range patterns {
		c.says(pattern)
	}
}

// finishes releases the brake, and checks that the command ends with the scores and the model of one process.
func (c command) finishes() {
	c.s.t.Helper()
	const model = `model SHA-256 +([0-9a-f]{64})`
	check(c.s.t, c.s.brake.Release())
	c.exits(0, `Scores on \d+ validation`)
	alone := c.s.train("--dir", "alone", "--http", "off")
	if alone.exits(0); c.says(model) != alone.says(model) {
		c.s.t.Errorf("the model is %s, but that of one process is %s", c.says(model), alone.says(model))
	}
	scores := func(dir string) string { return readFile(c.s.t, filepath.Join(c.s.laptop, dir, "scores.json")) }
	if got, want := scores("runs/chats"), scores("alone"); got != want {
		c.s.t.Errorf("the scores are\n%s\nbut those of one process are\n%s", got, want)
	}
}

// awaitNodes waits until the nodes of some hosts have ended.
func (s *site) awaitNodes(hosts ...string) {
	s.t.Helper()
	runs := func(host string) bool { return strings.Contains(fmt.Sprint(s.processes(host)), "host keep") }
	for deadline := time.Now().Add(*timeout); slices.ContainsFunc(hosts, runs); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatal("the nodes have not ended")
		}
	}
}

// isClean checks that nothing of a run is left on some hosts.
func (s *site) isClean(hosts ...string) {
	s.t.Helper()
	for _, host := range hosts {
		if left, _ := filepath.Glob(filepath.Join(s.home(host), ".dlnode", "runs", "*")); left != nil { // the pattern is valid
			s.t.Errorf("%s still has %s", host, left)
		}
		for deadline := time.Now().Add(*timeout); ; time.Sleep(5 * time.Millisecond) { // a session ends just after its client
			lines := strings.Join(slices.Collect(maps.Values(s.processes(host))), "\n")
			if !strings.Contains(lines, ".dlnode/") {
				break
			}
			if time.Now().After(deadline) {
				s.t.Fatalf("%s still runs:\n%s", host, lines)
			}
		}
	}
	if _, err := os.Stat(s.record()); err == nil {
		s.t.Error("the run directory still has the record of the machines")
	}
}

func (s *site) record() string { return filepath.Join(s.laptop, "runs", "chats", "machines.json") }

const (
	released = `continues without this computer, since it has been copied to [a-c], [a-c]`
	training = `epoch \d+/24 +[1-9]\d*/\d+`
)

func TestARunOnHostsOutlivesItsCommand(t *testing.T) {
	s := newSite(t, "a", "b", "c")
	first := s.train("--hosts", "a,b")
	first.says(`(?s)this computer is needed until two machines.*` + released)
	_, err := first.Kill()
	check(t, err)

	if logins := strings.Count(readFile(t, filepath.Join(s.dir, "a.log")), "Accepted publickey"); logins != 1 {
		t.Errorf("the command has logged in %d times", logins)
	}
	var record struct{ Secret string }
	check(t, json.Unmarshal([]byte(readFile(t, s.record())), &record))
	if info, err := os.Stat(s.record()); err != nil || info.Mode().Perm() != 0o600 || len(record.Secret) != 64 {
		t.Errorf("the record has the mode %v and a secret of %d characters: %v", info.Mode(), len(record.Secret), err)
	}
	logs, _ := filepath.Glob(filepath.Join(s.home("a"), ".dlnode", "runs", "*", "log")) // the pattern is valid
	if public := fmt.Sprint(s.processes("a"), readFile(t, first.log), readFile(t, logs[0])); strings.Contains(public, record.Secret) {
		t.Errorf("the secret is in:\n%s", public)
	}
	s.start("status", "runs/chats").exits(0, `view +generation \d+, 2 nodes|on standby`)
	s.start("fetch", "runs/chats").exits(0, "the run stays on its machines")
	s.start("history", "runs/chats").exits(0, "is on other machines")
	s.train().exits(2, "is on other machines", "dlnode stop runs/chats")
	s.writeChats(201)
	s.train("--hosts", "a,b").exits(4, "this has changed since it started:\n  data: records added: 1,", "To stop and fetch it")
	s.writeChats(200)

	again := s.train("--hostfile", writeFile(t, s.dir, "hostfile", "a slots=4\nb slots=4\nc # new\n"))
	again.says(`(?s)attaching to the run on a, b, c.*\bc joined`)
	again.finishes()
	s.isClean("a", "b", "c")
	for _, args := range [][]string{{"history", "runs/chats"}, {"eval", "runs/chats"}, {"checkpoint", "verify", "runs/chats"}} {
		s.start(args...).exits(0)
	}
	if pieces, _ := os.ReadDir(filepath.Join(s.home("c"), ".dlnode", "bases")); len(pieces) > 0 {
		t.Errorf("c has kept %d pieces of a local base", len(pieces))
	}
	if !files.Exists(filepath.Join(s.laptop, "runs", "chats", "curves.svg")) {
		t.Error("the curves are missing")
	}
	s.train("--hosts", "a,b,c").exits(0, "has already finished")

	s.start("train", "chats.yaml", "--fork", "runs/chats", "--dir", "fork", "--hosts", "c,b").exits(0, `Scores on`)
	if scores := readFile(t, filepath.Join(s.laptop, "fork", "scores.json")); strings.Contains(scores, "it is unknown whether") {
		t.Errorf("the hosts don't know what the earlier run was trained on:\n%s", scores)
	}
}

func TestARunOnHostsOutlivesTheFirstAndKeepsItsResult(t *testing.T) {
	s := newSite(t, "a", "b", "c")
	c := s.train("--hosts", "a,b,c")
	first := c.says(`sending the run to (\w)`)
	c.says(released)
	c.says("3 nodes")
	s.powerOff(first)
	c.says(first + " is left out until it answers")
	check(t, c.Signal(syscall.SIGTERM))
	c.exits(0, "The run stays on its machines")
	check(t, s.brake.Release())
	others := slices.DeleteFunc(slices.Clone(hostNames), func(name string) bool { return name == first })
	s.awaitNodes(others...)
	s.start("status").exits(0, "chats: finished", first+" +unknown .*Connection refused")
	c = s.train("--hosts", "a,b,c")
	c.finishes()
	c.says(`To remove them:\n  dlnode runs remove \w+ --hosts ` + first)
	s.isClean(others...)
}

func TestARunOnHostsIsStoppedAndResumedAnywhere(t *testing.T) {
	s := newSite(t, "b", "c")
	c := s.train("--hosts", "a,b,c")
	c.says(`a is left out until it answers: .*Connection refused`)
	c.says(training)
	check(t, c.Signal(syscall.SIGINT))
	c.exits(0)
	step := c.says(`left at step ([1-9]\d*)`)
	s.isClean("a", "b", "c")

	c = s.train("--hosts", "b,c")
	c.says("resuming at step " + step + "\n")
	c.says("start with step " + step)
	stop := s.start("stop", "runs/chats")
	stop.exits(0, "stopped at step")
	c.exits(0)
	step = c.says(`left at step (\d+)`)
	s.isClean("b", "c")

	check(t, s.brake.Release())
	c = s.train("--http", "off")
	c.finishes()
	c.says("resuming at step " + step + " ")
}

func TestARunIsSentAgainIfItsOnlyHostDies(t *testing.T) {
	s := newSite(t, "a")
	c := s.train("--hosts", "a,b")
	c.says(training)
	s.powerOff("a")
	s.powerOn("b")
	c.says(`(?s)Any later steps of a are computed again.*sending the run to b.*` + training)
	check(t, c.Signal(syscall.SIGTERM))
	c.exits(0)
	s.start("stop", "runs/chats").exits(1, "a does not answer, and may have a later checkpoint")
	c = s.train("--hosts", "b")
	c.says(`attaching to the run on b\n`)
	c.finishes()
}

func TestARunOutlivesItsAddressAndItsDirectory(t *testing.T) {
	s := newSite(t, "a")
	c := s.train("--hosts", "a")
	c.says(training)
	check(t, c.Signal(syscall.SIGTERM))
	c.exits(0)

	c = s.train("--hosts", "a,"+s.IP(0), "--grpc", ":7947", "--tensorboard") // the node saves its state, and restarts
	c.says("it is the same machine as a")
	step := c.says(`starts with step ([1-9]\d*)`)
	s.start("status").exits(0, `asked +a at \S+:7947`)
	s.start("fetch", "runs/chats").exits(0, "has the checkpoint of step")
	s.start("eval", "runs/chats").exits(0)
	check(t, c.Signal(syscall.SIGTERM))
	c.exits(0)

	s.powerOff("a")
	check(t, os.Rename(filepath.Join(s.home("a"), ".dlnode"), filepath.Join(s.home("b"), ".dlnode")))
	s.powerOn("b")
	check(t, os.RemoveAll(filepath.Join(s.laptop, "runs")))
	id := s.start("runs", "list", "--hosts", "b").says(`(\w+) +chats +\S+@.* idle +the checkpoint of step \d+ +b`)
	s.start("runs", "remove", id, "--hosts", "b").exits(2, `b +idle +the checkpoint of step \d+`, "nothing was removed", "dlnode runs adopt "+id)
	s.start("runs", "adopt", id, "--hosts", "b", "--owner", "eve").exits(2, "belongs to")
	s.start("runs", "adopt", id, "--hosts", "b").exits(0)
	c = s.train("--hosts", "b", "--tensorboard")
	c.says("b has the files of a, and takes its place")
	if again := c.says(`starts with step (\d+)`); again == "0" {
		t.Errorf("the run begins again, after step %s", step)
	}
	c.finishes()
	s.isClean("b")
	if events, _ := filepath.Glob(filepath.Join(s.laptop, "runs", "chats", "*", "train", "events.*")); events == nil { // the pattern is valid
		t.Error("there are no files for TensorBoard")
	}
}

func TestACommandEndsIfItsRunIsMovedOrRemoved(t *testing.T) {
	s := newSite(t, "a")
	c := s.train("--hosts", "a")
	c.says(training)
	check(t, os.Rename(filepath.Join(s.laptop, "runs", "chats"), filepath.Join(s.laptop, "moved")))
	c.exits(1)
	id := c.says(`dlnode runs adopt (\w+) --hosts a`)
	s.start("runs", "adopt", id, "--hosts", "a,b", "--dir", "both").exits(0, "the runs on b are unknown")

	c = s.train("--hosts", "a", "--dir", "both")
	c.says("continues without this computer")
	s.start("runs", "remove", id, "--hosts", "a", "--discard").exits(0, "not removed from b")
	c.exits(1, "a: the run was removed from it")
	s.start("fetch", "moved").exits(1, "no longer on its machines")
	s.start("stop", "moved").exits(0, "a answers, but has no files", "nothing was fetched")
	s.isClean("a")
}

func TestHostsRetrainAModelThatIsLostAfterTheSearch(t *testing.T) {
	s := newSite(t, "a")
	c := s.tune("--hosts", "a")
	s.awaitFile("a", "trials/000/nodes.json")
	check(t, c.Signal(syscall.SIGTERM))
	c.exits(0)
	check(t, s.brake.Release())
	s.awaitNodes("a")
	models, _ := filepath.Glob(filepath.Join(s.home("a"), ".dlnode/runs/*/run/search/trials/*/checkpoints")) // the pattern is valid
	for _, dir := range models {
		check(t, os.RemoveAll(dir))
	}
	s.tune("--hosts", "a").exits(0, "compute it again", "model SHA-256")
	s.isClean("a")
}

func TestHostsThatCannotTakePartAreNamed(t *testing.T) {
	s := newSite(t, "a", "b", "c")
	writeFile(t, s.dir, "known", strings.SplitAfterN(readFile(t, filepath.Join(s.dir, "known")), "\n", 2)[1])
	s.train("--hosts", "a").exits(1, "no machine can take part in the run:\n  a: .*Host key verification failed")
	s.isClean("a")

	unmount, err := rig.MountDisk(filepath.Join(s.home("b"), ".dlnode"), 1<<20)
	check(t, err)
	s.powerOff("b") // sshd has its own mounts
	s.powerOn("b")
	c := s.train("--hosts", "b,c")
	c.says("b is left out until it answers: cannot send the program: .*No space left")
	c.finishes()
	s.powerOff("b")
	check(t, unmount())
}

// The first host takes 15 s to be given up.
func TestHostsThatCannotReachTheFirstTrainWithoutIt(t *testing.T) {
	s := newSite(t, "a")
	check(t, s.Set(0, rig.Link{Cut: []int{1, 2}}))
	c := s.train("--hosts", "a,b,c")
	c.says("sending the run to a")
	s.powerOn("b")
	s.powerOn("c")
	c.says("(?s)b, c can't reach a; open the ports 7946.*continues from step [1-9].*has been copied to b, c")
	c.finishes()
	s.isClean("a", "b", "c")
}

func TestARunThatIsExtendedOnHostsHasOneHistory(t *testing.T) {
	s := newSite(t, "a")
	check(t, s.brake.Release())
	table := "x,y\n"
	for i := range 200 {
		table += fmt.Sprintf("%.3f,%.3f\n", math.Sin(float64(i)), math.Cos(float64(i)))
	}
	writeFile(t, s.laptop, "t.csv", table)
	for _, epochs := range []string{"2", "3"} {
		s.start("train", "t.csv", "--target", "y", "--epochs", epochs, "--hosts", "a").exits(0, "finished at step")
	}
	s.start("history", "runs/t").exits(0, `\n1 .*\n2 .*\n3 `)
}

package sim

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
)

var update = flag.Bool("update", false, "update the transcripts in testdata/scenarios, or the seeds in testdata/mutants.txt")

// TestScenarios runs the files in testdata/scenarios on a simulated cluster. A file consists of blocks separated by blank lines:
//
//	# a comment
//	command arguments
//	----
//	the expected transcript
//
// The commands are:
//
//	job NAME            train another workload than plain: stops, synchronized, or a fork
//	start NODE...       start nodes; the first ones wait for each other
//	start-unforked NODE start a node that lacks the checkpoint of the fork
//	kill NODE...        kill -9
//	kill-at-exchange NODE N
//	                    kill -9 a node when it is about to send its Nth message of an exchange
//	stop                dlnode stop; run until all nodes have exited
//	partition NODE...   drop all packets between these nodes and the others
//	heal                end the partition
//	await-view NODE...  run until exactly these nodes train in one view
//	await-copy NODE     run until the node has copied a state
//	train N             run until all nodes are N steps beyond the most advanced one
//	epochs N            run silently until the last step of epoch N; print the state of early stopping
//	await-exit          run until all nodes have exited
//	status              print each node's state version and view
//	finish              run silently to the end, and compare the final states
//
// After a change of the protocol, update the transcripts and review the diff, including the comments:
//
//	go test ./internal/tests/sim -run '^TestScenarios$' -update
func TestScenarios(t *testing.T) {
	files, _ := filepath.Glob("testdata/scenarios/*.txt")
	if len(files) == 0 {
		t.Fatal("no scenarios found")
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			b := readFile(t, file)
			o := quietOptions(1, workloadNamed(t, "plain"), 0)
			o.Algorithm = allreduce.Direct // otherwise it is derived from the hash of the view
			o.Faults.MinDelay, o.Faults.MaxDelay = time.Millisecond, time.Millisecond
			o.Faults.StatePiece = 500 * time.Millisecond
			var blocks []string
			mustStop(t, o, func(c *Cluster) {
				s := newScenario(t, c)
				for block := range strings.SplitSeq(strings.TrimSpace(b), "\n\n") {
					if head, want, ok := strings.Cut(block+"\n", "\n----\n"); ok {
						command := head[strings.LastIndex(head, "\n")+1:]
						got := s.execute(command)
						if got != want && !*update {
							t.Fatalf("%s: %s\ngot:\n%swant:\n%sif the change is intended, run the test with -update", file, command, got, want)
						}
						block = head + "\n----\n" + strings.TrimSuffix(got, "\n")
					}
					blocks = append(blocks, block)
				}
			})
			if *update {
				writeFile(t, file, strings.Join(blocks, "\n\n")+"\n")
			}
		})
	}
}

// scenario executes commands and writes their transcripts. These contain no hashes, and no log messages of the nodes.
type scenario struct {
	t         *testing.T
	c         *Cluster
	lines     []*transcriptLine          // of the current command
	views     map[allreduce.Fence]string // labels, such as "view 2"
	committed map[string]uint64          // last printed version, by view label
	versions  map[*process]uint64        // last known state version
	copied    map[*process]bool          // the state that the process last requested has arrived
	proposed  map[string]bool            // by recipient and view label
	closed    map[*group]bool            // groups whose end was printed
}

// transcriptLine is an action of some nodes. For a message, to lists the recipients.
type transcriptLine struct {
	who, to     []string
	text        string
	first, last uint64 // steps, if the line reports commits
}

func newScenario(t *testing.T, c *Cluster) *scenario {
	s := &scenario{
		t: t,
		c: c, views: map[allreduce.Fence]string{}, committed: map[string]uint64{}, proposed: map[string]bool{},
		versions: map[*process]uint64{}, copied: map[*process]bool{}, closed: map[*group]bool{},
	}
	c.unitTime = func(*process) time.Duration { return 200 * time.Millisecond } // a step has six microbatches
	c.hook = s.observe
	return s
}

// execute runs a command and returns its transcript.
func (s *scenario) execute(command string) string {
	c, args := s.c, strings.Fields(command)[1:]
	s.lines = nil
	await := func(holds func() bool) {
		c.await(time.Minute, command, func() bool {
			for _, p := range c.running() {
				s.pollGroup(p)
				s.pollState(p)
			}
			return holds()
		})
	}
	all := func(holds func(*process) bool) bool {
		return !c.anyRunning(func(p *process) bool { return !holds(p) })
	}
	switch strings.Fields(command)[0] {
	case "start":
		expect := len(c.running()) + len(args)
		for _, id := range args {
			s.pollState(c.start(id, expect))
		}
	case "job":
		switch args[0] {
		case "fork":
			forks, _, _, _ := relatedWorkloads(s.t)
			c.workload, c.opt.OtherWorkload = forks[0], forks[1]
		case "synchronized":
			c.workload = exchangeWorkload(s.t)
		default:
			c.workload = workloadNamed(s.t, args[0])
		}
	case "start-unforked":
		c.startRelative(args[0])
		c.other.hook = s.observe
		await(func() bool { return c.process(args[0]) != nil })
	case "kill":
		for _, id := range args {
			c.process(id).kill(killed)
		}
	case "kill-at-exchange":
		s.killAtExchange(c.process(args[0]), args[1])
	case "stop":
		for _, p := range c.running() {
			p.handle(p.stopWithRun)
		}
		fallthrough
	case "await-exit":
		living := c.running()
		await(c.allExited)
		for _, p := range living {
			s.print(p, "", "exit (%s) with the checkpoint of version %d", p.exit.Reason, p.disk.durable)
			if p.exit.Finished {
				s.print(p, "", "the model has the weights of epoch %d", p.state().SavedEpoch())
			}
		}
	case "epochs":
		await(func() bool {
			return all(func(p *process) bool { return fmt.Sprint(len(p.state().History)) == args[0] })
		})
		s.lines = nil
		for _, p := range c.running() {
			early := p.state().Stopping
			s.print(p, "", "best epoch %d, then %d without improvement", early.BestEpoch, early.Wait)
		}
	case "partition":
		c.isolate(args...)
	case "heal":
		c.healCuts()
	case "await-view":
		await(func() bool {
			return all(func(p *process) bool { return !slices.Contains(args, p.id) || slices.Equal(membersOf(p), args) })
		})
	case "await-copy":
		await(func() bool { return s.copied[c.process(args[0])] })
	case "train":
		n, err := strconv.ParseUint(args[0], 10, 64)
		if err != nil {
			c.failf("%s: %v", command, err)
		}
		n += c.maxVersion()
		await(func() bool { return all(func(p *process) bool { return p.version >= n }) })
	case "status":
		for _, p := range c.running() {
			where := "no view"
			if v := p.view(); v != nil {
				where = s.label(v.Name(), v.Generation) + ", coordinator " + v.Proposer.ID
			}
			s.print(p, "", "version %d, %s", p.version, where)
		}
	case "finish":
		c.hook, c.unitTime = nil, nil
		living := c.running()
		c.await(time.Minute, command, c.allExited)
		c.checks.atTheEnd()
		for _, p := range living {
			_, digest := p.host.Digests()
			s.print(p, "", "finish at step %d; bit-identical to a single node without faults: %t", p.state().Step, digest == c.workload.Want)
		}
	default:
		c.failf("unknown command %q", command)
	}
	return s.transcript()
}

// killAtExchange runs until a process is about to send the message of an exchange, and prints those before it.
func (s *scenario) killAtExchange(victim *process, number string) {
	sent := map[*process]int{}
	s.c.observe(func(p *process, e any) {
		if _, ok := e.(exchangeMessage); !ok {
			return
		}
		if sent[p]++; p == victim && strconv.Itoa(sent[p]) == number {
			s.print(p, "", "die")
			p.kill(killed)
		} else {
			s.print(p, "", "pause, and send the parts of exchange %d", sent[p])
		}
	})
	s.c.await(time.Minute, "exchange "+number, func() bool { return !victim.alive })
	s.c.hook = s.observe
}

// membersOf returns the sorted members of the view that a process trains in.
func membersOf(p *process) (ids []string) {
	if v := p.view(); v != nil {
		for _, m := range v.Members {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// label names a view by its generation. A second view of the same generation gets a prime.
func (s *scenario) label(name view.Name, generation uint64) string {
	if s.views[name.Fence()] == "" {
		label := fmt.Sprint("view ", generation)
		for slices.Contains(slices.Collect(maps.Values(s.views)), label) {
			label += "'"
		}
		s.views[name.Fence()] = label
	}
	return s.views[name.Fence()]
}

// observe is the hook of the cluster.
func (s *scenario) observe(p *process, e any) {
	if done, ok := e.(replica.Committed); ok {
		s.commit(p, done)
	}
	s.pollGroup(p)
	if p.host != nil && !p.inView() { // a member's version changes before its commit is reported
		s.pollState(p)
	}
	switch e := e.(type) {
	case sentMessage:
		if e.Knock != nil || e.Echo != nil { // between Probe and Reached
			return
		}
		to := s.c.lastAt(e.addr).id
		if generation, name, ok := proposedView(e.Msg); ok {
			key := to + s.label(name, generation)
			if s.proposed[key] && e.Change != nil { // a reminder
				return
			}
			s.proposed[key] = true
		}
		s.print(p, to, "%s", s.describe(e.Msg))
	case description:
		s.print(p, p.c.other.lastAt(e.addr).id, "Describe")
	case *replica.AdoptError:
		s.print(p, "", "adopt the run of %s: %+v", e.Node, e.Take)
	case ping:
		switch to := s.c.lastAt(e.addr); { // successful pings are omitted
		case !to.alive:
			s.print(p, to.id, "ping (connection refused)")
		case !s.c.connected(p.id, to.id):
			s.print(p, to.id, "ping (dropped)")
		}
	case allreduce.GroupConfig:
		v := p.view()
		s.print(p, "", "install %s", s.label(v.Name(), v.Generation))
	case copyStarted:
		s.copied[p] = false
		s.print(p, e.donor.id, "request the state of version %d", e.version)
	case wire.FollowRequest:
		if e.Begin {
			s.copied[p] = false
			s.print(p, "", "request a state, as a learner")
		}
	}
}

// pollGroup reports the end of a process's group, which the hook does not see.
func (s *scenario) pollGroup(p *process) {
	if g := p.currentGroup(); g != nil && !s.closed[g] {
		if note, ended := g.m.Ended(); ended {
			s.closed[g] = true
			how := "ends gracefully"
			if note.Ending != allreduce.Orderly {
				lost, _, _ := strings.Cut(note.Blame, "#")
				how = "breaks: lost " + lost
			}
			s.print(p, "", "%s %s", s.views[g.cfg.Config.Fence], how)
		}
	}
}

// pollState reports a new state version that the process did not compute.
func (s *scenario) pollState(p *process) {
	if v := p.state().Transition; v != s.versions[p] {
		switch copied, requested := s.copied[p]; {
		case copied:
			s.print(p, "", "apply the log entry of step %d", v)
		case !requested:
			s.print(p, "", "load the checkpoint of version %d", v)
		default:
			s.print(p, "", "load the copied state of version %d", v)
		}
		s.versions[p], s.copied[p] = v, true
	}
}

// commit reports a step when the first member commits it. Consecutive steps of a view share a line.
func (s *scenario) commit(p *process, done replica.Committed) {
	s.versions[p] = done.Version
	v := p.view()
	label := s.label(v.Name(), v.Generation)
	if done.Version <= s.committed[label] {
		return
	}
	s.committed[label] = done.Version
	if done.Kind != step.Update {
		text := fmt.Sprintf("commit version %d (%s) in %s", done.Version, done.Kind, label)
		s.lines = append(s.lines, &transcriptLine{who: membersOf(p), text: text})
		return
	}
	for _, l := range slices.Backward(s.lines) {
		if l.first == 0 {
			break
		}
		if l.text == label {
			l.last = done.Step
			return
		}
	}
	s.lines = append(s.lines, &transcriptLine{who: membersOf(p), text: label, first: done.Step, last: done.Step})
}

func (s *scenario) describe(m view.Msg) string {
	switch {
	case m.Propose != nil:
		return "Propose " + s.label(m.Propose.Name(), m.Propose.Generation)
	case m.Change != nil:
		return "Change to " + s.label(m.Change.View, m.Change.Generation)
	case m.Hold != nil:
		return "Hold " + s.views[m.Hold.View.Fence()]
	case m.Ack != nil:
		return fmt.Sprintf("Ack %s, at version %d", s.views[m.Ack.View.Fence()], m.Ack.Transition)
	case m.Refuse != nil:
		return "Refuse " + s.views[m.Refuse.View.Fence()]
	case m.Start != nil:
		return fmt.Sprintf("Start %s, from version %d", s.views[m.Start.View.Fence()], m.Start.Transition)
	case m.Hello != nil && !m.Hello.Lost.IsZero():
		return "Hello, lost " + m.Hello.Lost.ID
	}
	return kindOf(sentMessage{Msg: m})
}

// print adds a line. Within a command, lines that differ only in the node or only in the recipient are merged, which also
// hides retransmissions.
func (s *scenario) print(p *process, to, format string, args ...any) {
	n := &transcriptLine{who: []string{p.id}, to: strings.Fields(to), text: fmt.Sprintf(format, args...)}
	for _, l := range s.lines {
		if l.text == n.text && (slices.Equal(l.who, n.who) || slices.Equal(l.to, n.to)) {
			l.who, l.to = union(l.who, n.who), union(l.to, n.to)
			return
		}
	}
	s.lines = append(s.lines, n)
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (s *scenario) transcript() string {
	if len(s.lines) == 0 {
		return "ok\n"
	}
	var b strings.Builder
	for _, l := range s.lines {
		who, text := strings.Join(l.who, " "), l.text
		switch {
		case len(l.to) > 0:
			who += " -> " + strings.Join(l.to, " ")
		case l.last > l.first:
			text = fmt.Sprintf("commit steps %d-%d in %s", l.first, l.last, l.text)
		case l.first > 0:
			text = fmt.Sprintf("commit step %d in %s", l.first, l.text)
		}
		fmt.Fprintf(&b, "%-12s %s\n", who, text)
	}
	return b.String()
}

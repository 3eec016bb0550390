package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// stage connects a few hosts. Messages and facts arrive at once. Computations never end, so a group stays open until a test
// closes it.
type stage struct {
	t     *testing.T
	task  *step.Task
	now   time.Time
	queue []func()
	hosts []*Host
	on    []*stageWorld
}

// stageWorld is the World of one host, and records its calls.
type stageWorld struct {
	*stage
	fact     view.Fact
	describe func() ([]byte, error)
	pinged   []string
	events   []report.Event
	groups   []GroupHandlers
	cfg      allreduce.GroupConfig // of the last group
	closed   []allreduce.ClosingNote
}

func newStage(t *testing.T, size int) *stage {
	task := simTask(t)
	var states []*step.State
	for range size {
		states = append(states, task.Start())
	}
	return newStageFrom(t, task, states...)
}

// newStageFrom returns a stage with a host for each state.
func newStageFrom(t *testing.T, task *step.Task, states ...*step.State) *stage {
	s := &stage{t: t, task: task, now: time.Unix(1_700_000_000, 0)}
	for i, state := range states {
		f := view.Fact{ID: string(rune('a' + i)), Incarnation: uint64(i + 1), Addr: fmt.Sprint("addr-", i), Trajectory: s.task.Trajectory}
		w := &stageWorld{stage: s, fact: f}
		s.on = append(s.on, w)
		s.hosts = append(s.hosts, NewHost(HostConfig{Task: s.task, Self: f, Expect: len(states)}, state, w))
	}
	for _, h := range s.hosts {
		h.Begin()
		for _, w := range s.on {
			if w.fact.Node() != h.self {
				h.Up(w.fact)
			}
		}
	}
	return s
}

// startView lets the hosts find each other and start a view.
func (s *stage) startView() *stage {
	s.t.Helper()
	for _, h := range s.hosts {
		h.Joined()
	}
	s.pass(2 * time.Second)
	for _, h := range s.hosts {
		if v, _ := h.Node().View(); v == nil || v.World() != len(s.hosts) {
			s.t.Fatalf("%s runs view %v", h.self.ID, v)
		}
	}
	for _, w := range s.on {
		w.pinged, w.events = nil, nil
	}
	return s
}

// pass lets time pass in ticks.
func (s *stage) pass(d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(50 * time.Millisecond) {
		for _, h := range s.hosts {
			h.Tick()
		}
		s.settle()
	}
}

func (s *stage) settle() {
	for len(s.queue) > 0 {
		f := s.queue[0]
		s.queue = s.queue[1:]
		f()
	}
}

func (s *stage) later(f func()) { s.queue = append(s.queue, f) }

func (s *stage) at(addr string) *Host {
	i := slices.IndexFunc(s.on, func(w *stageWorld) bool { return w.fact.Addr == addr })
	return s.hosts[i]
}

func (w *stageWorld) Soon(do func()) { w.later(do) }

func (w *stageWorld) Now() time.Time { return w.now }

func (w *stageWorld) Signs() Signs { return Signs{} }

func (w *stageWorld) Deliver(addr string, e wire.Envelope, failed func(error)) {
	w.later(func() {
		m, err := Admit(w.task, e)
		if err != nil {
			failed(err)
			return
		}
		w.at(addr).Receive(m)
	})
}

func (w *stageWorld) Upload(_ string, _ wire.Envelope, _ time.Duration, done func(error)) {
	w.later(func() { done(nil) })
}

func (w *stageWorld) Ping(addr string, incarnation uint64, _ time.Duration, done func([]byte, error)) {
	w.pinged = append(w.pinged, addr)
	w.later(func() { done(AnswerPing(w.at(addr).Pong(), incarnation, Signs{}, wire.GroupProgress{})) })
}

func (w *stageWorld) Describe(_ string, done func([]byte, error)) {
	w.later(func() { done(w.describe()) })
}

func (w *stageWorld) Follow(string, wire.FollowRequest, time.Duration, func(wire.Piece, error)) func() {
	return func() {}
}

func (w *stageWorld) Announce(f view.Fact) {
	for i, o := range w.on {
		if o != w {
			w.later(func() { w.hosts[i].Up(f) })
		}
	}
}

func (w *stageWorld) OpenGroup(cfg allreduce.GroupConfig, _ []string, h GroupHandlers) Link {
	w.cfg, w.groups = cfg, append(w.groups, h)
	return w
}

func (w *stageWorld) Start(allreduce.Op) {}

func (w *stageWorld) Ready(int, int) {}

func (w *stageWorld) Head([]byte) {}

func (w *stageWorld) Close(ending allreduce.Ending, blame, reason string) {
	w.closed = append(w.closed, allreduce.ClosingNote{By: w.cfg.Names[w.cfg.Config.Rank], Blame: blame, Reason: reason, Ending: ending})
}

func (w *stageWorld) Progress() wire.GroupProgress {
	return wire.GroupProgress{BytesIn: 3, BytesOut: 5}
}

func (w *stageWorld) Compute(_ *step.Attempt, _ shard.Range, _ []float32, _ func(lo, hi int), done func(step.Contribution, error)) func() {
	return func() { w.later(func() { done(step.Contribution{}, context.Canceled) }) }
}

func (w *stageWorld) Save(*checkpoint.Snapshot, func(checkpoint.Result)) {
	w.t.Error("a snapshot is saved")
}
func (w *stageWorld) Committed(Committed)     {}
func (w *stageWorld) BaseValidated([]float64) {}
func (w *stageWorld) Report(e report.Event)   { w.events = append(w.events, e) }
func (w *stageWorld) Record(report.Event)     {}

// end ends the last group of a host.
func (w *stageWorld) end(note allreduce.ClosingNote) { w.groups[len(w.groups)-1].Down(note) }

func TestAMessageOfAnotherRunIsRejected(t *testing.T) {
	task := simTask(t)
	m := view.Msg{From: view.Fact{ID: "b", Incarnation: 2, Addr: "x"}, Hello: &view.Hello{}}
	e := wire.Envelope{Trajectory: task.Trajectory, Payload: m.Encode()}
	if got, err := Admit(task, e); err != nil || got.From != m.From || got.Hello == nil {
		t.Errorf("this run: %+v, %v", got, err)
	}
	e.Trajectory[0]++
	if _, err := Admit(task, e); err == nil || !strings.Contains(err.Error(), "run fingerprint") {
		t.Errorf("another run: %v", err)
	}
	if _, err := Admit(task, wire.Envelope{Trajectory: task.Trajectory, Payload: []byte("{}")}); err == nil {
		t.Error("an empty message was accepted")
	}
}

func TestAPingIsForOneIncarnation(t *testing.T) {
	p := view.Pong{Fact: view.Fact{ID: "a", Incarnation: 7}, Generation: 4}
	link := wire.GroupProgress{FramesOut: 3, Peers: []wire.LinkProgress{{FramesOut: 1}, {FramesOut: 2}}}
	for _, asked := range []uint64{0, 7} {
		b, err := AnswerPing(p, asked, Signs{Work: 10}, link)
		var got view.Pong
		if err == nil {
			err = json.Unmarshal(b, &got)
		}
		want := p
		want.Beat, want.Sent = 13, []uint64{1, 2}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("incarnation %d: %+v, %v; want %+v", asked, got, err, want)
		}
	}
	if _, err := AnswerPing(p, 6, Signs{Work: 10}, link); err == nil {
		t.Error("answered for an old incarnation")
	}
}

func TestAWaitingRequestIsAnsweredWhenTheNodeEnds(t *testing.T) {
	s := newStage(t, 1)
	type reply struct {
		times int
		err   error
	}
	ask := func() *reply {
		var r reply
		s.hosts[0].ServeLearner(wire.FollowRequest{Trajectory: s.task.Trajectory, From: "b#2", Begin: true}, func(_ wire.Piece, err error) { r.times, r.err = r.times+1, err })
		return &r
	}
	before := ask()
	s.hosts[0].Abort(errors.New("enough"))
	after := ask()
	if before.times != 1 || before.err == nil || after.times != 1 || after.err == nil {
		t.Errorf("before: %+v, after: %+v", before, after)
	}
}

func TestAClosingNoteBecomesTheCauseOfAViewChange(t *testing.T) {
	s := newStage(t, 2).startView()
	v, _ := s.hosts[0].Node().View()
	a, b := v.Members[0].Node(), v.Members[1].Node()
	for _, c := range []struct {
		note allreduce.ClosingNote
		want view.Cause
	}{
		{allreduce.ClosingNote{By: b.String(), Reason: "end", Ending: allreduce.Orderly}, view.Cause{}},
		{allreduce.ClosingNote{By: b.String(), Reason: "it differs", Ending: allreduce.Fatal}, view.Cause{By: b, Reason: "it differs", Fatal: true}},
		{allreduce.ClosingNote{By: b.String(), Blame: a.String(), Reason: "reset"}, view.Cause{Blame: a, By: b, Reason: "reset"}},
		{allreduce.ClosingNote{By: b.String(), Reason: "rejected"}, view.Cause{By: b, Reason: "rejected"}},
		{allreduce.ClosingNote{By: "x#1", Blame: "y#2", Reason: "strange"}, view.Cause{Reason: "strange"}},
		{allreduce.ClosingNote{}, view.Cause{Reason: "no reason given"}}, // not an orderly end
	} {
		if got := causeOf(v, c.note); got != c.want {
			t.Errorf("%+v: %+v, want %+v", c.note, got, c.want)
		}
	}
}

func TestABlamedMemberIsPinged(t *testing.T) {
	s := newStage(t, 2).startView()
	w, b := s.on[0], s.on[1].fact
	w.end(allreduce.ClosingNote{By: w.cfg.Names[w.cfg.Config.Rank], Blame: b.Node().String(), Reason: "stream reset"})
	s.settle()
	if !slices.Contains(w.pinged, b.Addr) {
		t.Error("b was blamed, and not pinged")
	}
	c := s.hosts[0].Counters()
	if c.Lost != 1 || c.Interrupted != 1 || c.Views != 1 || c.BytesIn != 3 || c.BytesOut != 5 {
		t.Errorf("counters %+v", c)
	}
}

func TestAGroupThatBrokeWithoutBlameIsOpenedAgain(t *testing.T) {
	s := newStage(t, 2).startView()
	for _, w := range s.on {
		w.end(allreduce.ClosingNote{By: s.on[1].fact.Node().String(), Reason: "rejected"})
	}
	s.settle()
	if w := s.on[0]; len(w.pinged) > 0 { // b waits for the coordinator, and may ping it
		t.Errorf("a pinged %v", w.pinged)
	}
	s.pass(2 * time.Second)
	for i, w := range s.on {
		if len(w.groups) != 2 || s.hosts[i].Exit() != nil {
			t.Errorf("%s had %d groups, exit %v", w.fact.ID, len(w.groups), s.hosts[i].Exit())
		}
	}
}

// A member that is behind serves no learner. If it is to leave, it doesn't wait for donors that send nothing.
func TestANodeThatCopiesTheStateServesNoneAndCanLeave(t *testing.T) {
	task := simTask(t)
	f := newFitter(t, task, 1)
	f.advance(2)
	s := newStageFrom(t, task, f.node.state, task.Start()).startView()
	if !s.hosts[1].Node().Copying() {
		t.Fatal("the node that is behind does not copy the state")
	}
	behind := s.hosts[1].Node()
	behind.proof.trust(0, step.ChecksumsOf(behind.state, step.Sequential))
	if _, err := behind.ServeLearner(s.now, wire.FollowRequest{Trajectory: task.Trajectory, From: "c#3", Begin: true}); !errors.Is(err, errNotYet) {
		t.Errorf("a learner does not have to wait for the state of the view: %v", err)
	}
	s.hosts[1].Leave()
	if s.pass(HangLimit / 2); len(s.on[1].closed) > 0 {
		t.Error("it has not waited for the donor")
	}
	if s.pass(HangLimit); len(s.on[1].closed) == 0 {
		t.Error("it still waits for the donor")
	}
}

func TestAFatalNoteEndsTheRun(t *testing.T) {
	s := newStage(t, 2).startView()
	s.on[0].end(allreduce.ClosingNote{By: s.on[1].fact.Node().String(), Reason: "the state of b differs", Ending: allreduce.Fatal})
	var fatal *step.FatalError
	if e := s.hosts[0].Exit(); e == nil || !errors.As(e.Err, &fatal) || e.Err.Error() != "the state of b differs" {
		t.Errorf("exit %+v", e)
	}
}

func TestTheReasonOfAnExitClosesTheGroup(t *testing.T) {
	for _, c := range []struct {
		err  error
		want allreduce.ClosingNote
	}{
		{&step.FatalError{Err: errors.New("not a number")}, allreduce.ClosingNote{Reason: "not a number", Ending: allreduce.Fatal}},
		{errors.New("disk gone"), allreduce.ClosingNote{Blame: "a#0000000000000001", Reason: "disk gone", Ending: allreduce.Broken}},
	} {
		s := newStage(t, 2).startView()
		s.hosts[0].Abort(c.err)
		c.want.By = s.on[0].cfg.Names[s.on[0].cfg.Config.Rank]
		if got := s.on[0].closed; len(got) != 1 || got[0] != c.want {
			t.Errorf("%v: closed with %+v, want %+v", c.err, got, c.want)
		}
		if e := s.hosts[0].Exit(); e == nil || e.Err != c.err {
			t.Errorf("%v: exit %+v", c.err, e)
		}
	}
}

func TestANodeOfAnotherRunIsReportedAndCannotJoin(t *testing.T) {
	s := newStage(t, 1).startView()
	other := s.task.Identity()
	other.Numerics++
	s.on[0].describe = func() ([]byte, error) { return json.Marshal(other) }
	s.hosts[0].Up(view.Fact{ID: "x", Incarnation: 9, Addr: "addr-x", Trajectory: [32]byte{1}})
	s.settle()
	i := slices.IndexFunc(s.on[0].events, func(e report.Event) bool { return e.Kind == "stranger" })
	if i < 0 || s.hosts[0].Exit() != nil {
		t.Fatalf("events %+v, exit %v", s.on[0].events, s.hosts[0].Exit())
	}
	if e := s.on[0].events[i]; e.Node != "x" || !strings.Contains(e.Text, "x (addr-x) belongs to another run: ") || !e.Time.Equal(s.now) {
		t.Errorf("events %+v", e)
	}
}

// A node that starts late may find more parts of a table than the run has, just while another node is joining.
func TestAJoiningNodeGivesWayToAnotherOnlyIfItsRunHasNoMembers(t *testing.T) {
	for _, hasMember := range []bool{false, true} {
		s := newStage(t, 2)
		other := s.task.Identity()
		other.Data[0]++
		s.on[0].describe = func() ([]byte, error) { return json.Marshal(other) }
		s.settle()
		s.hosts[0].Up(view.Fact{ID: "A", Incarnation: 9, Addr: "addr-A", Trajectory: [32]byte{1}}) // senior by its name
		if hasMember {
			member := s.hosts[1].Node().Views().Fact()
			member.Entry = 1
			s.hosts[0].Up(member)
		}
		s.settle()
		if e := s.hosts[0].Exit(); (e == nil) != hasMember {
			t.Errorf("with a member: %v; exit %+v", hasMember, e)
		}
	}
}

func TestANewNodeTakesThePartsOfARunThatResumes(t *testing.T) {
	s := newStage(t, 1)
	other := s.task.Identity()
	other.Data[0]++
	other.Parts[0]++
	s.on[0].describe = func() ([]byte, error) { return json.Marshal(other) }
	s.hosts[0].Up(view.Fact{ID: "x", Incarnation: 9, Addr: "addr-x", Trajectory: [32]byte{1}, Transition: 5})
	s.settle()
	var adopts *AdoptError
	if e := s.hosts[0].Exit(); e == nil || !errors.As(e.Err, &adopts) || !adopts.Take.Parts {
		t.Errorf("exit %+v", e)
	}
}

// A node that adopts a fork restarts, and with a fixed port it answers for its earlier process.
func TestANodeThatHasRestartedInThisRunIsNotRejected(t *testing.T) {
	s := newStage(t, 1)
	s.on[0].describe = func() ([]byte, error) { return json.Marshal(s.task.Identity()) }
	s.hosts[0].Up(view.Fact{ID: "A", Incarnation: 9, Addr: "addr-A", Trajectory: [32]byte{1}}) // senior by its name
	s.settle()
	if e := s.hosts[0].Exit(); e != nil {
		t.Errorf("it ends with %v", e.Err)
	}
}

func (w *stageWorld) Fetch(string, func(version, step uint64, err error)) {
	panic("no run is stopped here")
}

// The other node is a member of its run and has the earlier name, as at a reused address.
func TestOnlyANewNodeThatWasToldToJoinGivesWayToAnotherRun(t *testing.T) {
	task := simTask(t)
	other := task.Identity()
	other.Data[0]++
	for name, c := range map[string]struct {
		steps          uint64
		founder, exits bool
		peer           view.Fact // of its own run
	}{
		"new":                    {exits: true},
		"new, with a new peer":   {exits: true, peer: view.Fact{ID: "b"}},
		"new, joins a member":    {peer: view.Fact{ID: "b", Entry: 1}},
		"new, joins the founder": {peer: view.Fact{ID: "b", Founder: true}},
		"founder":                {founder: true},
		"resumed":                {steps: 2},
	} {
		f := newFitter(t, task, 1)
		f.advance(c.steps)
		s := &stage{t: t, task: task, now: time.Unix(1_700_000_000, 0)}
		w := &stageWorld{stage: s, describe: func() ([]byte, error) { return json.Marshal(other) }}
		w.fact = view.Fact{ID: "a", Incarnation: 1, Addr: "addr-a", Trajectory: task.Trajectory, Founder: c.founder}
		h := NewHost(HostConfig{Task: task, Self: w.fact}, f.node.state, w)
		s.on, s.hosts = []*stageWorld{w}, []*Host{h}
		h.Begin()
		h.Up(view.Fact{ID: "A", Addr: "addr-A", Trajectory: [32]byte{1}, Entry: 1, Generation: 70, Transition: 5})
		if c.peer.ID != "" {
			c.peer.Addr, c.peer.Trajectory = w.fact.Addr, task.Trajectory // where its messages have no effect
			h.Up(c.peer)
		}
		s.settle()
		if e := h.Exit(); (e != nil) != c.exits || c.exits && !errors.As(e.Err, new(*IncompatibleError)) {
			t.Errorf("%s: exit %+v", name, e)
		}
		views := h.Node().Views()
		listed := views.PeersThat(func(f *view.Fact) bool { return f.ID == "A" }) != nil
		if !c.exits && (listed || views.Generation() >= 70) {
			t.Errorf("%s: it has the peers %+v and generation %d", name, views.Peers(), views.Generation())
		}
	}
}

func TestANodeThatDoesNotRestartAsExpectedIsReportedOnce(t *testing.T) {
	s := newStage(t, 1)
	h, w, other := s.hosts[0], s.on[0], s.task.Identity()
	h.meetings.run = other
	h.meetings.run.Night.Rows, other.Night.Rows = 2, 1 // the other node should adopt the longer night
	other.Data[0]++
	w.describe = func() ([]byte, error) { return json.Marshal(other) }
	h.Up(view.Fact{ID: "z", Incarnation: 9, Addr: "addr-z", Trajectory: other.Fingerprint()})
	isUnrelated := func(e report.Event) bool { return e.Kind != string(report.EventIncompatible) }
	for want := range 2 {
		s.pass(askTimeout - time.Second)
		if w.events = slices.DeleteFunc(w.events, isUnrelated); len(w.events) != want {
			t.Fatalf("it reports %v, want %d events", w.events, want)
		}
	}
}

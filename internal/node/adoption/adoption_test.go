package adoption

import (
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// A run has the ways in which runs differ.
type run struct {
	seed, newer        int  // newer is added to the numerics version
	data, parts, start byte // a start of 0 is no fork
	night              supply.Night
}

func (r run) at(name string, stage Stage) Node {
	version := 10 + r.newer
	id := step.Identity{
		Numerics: version, Origin: "initial", Night: r.night,
		Job:  fmt.Appendf(nil, `{"numerics":%d,"periods":%t,"seed":%d}`, version, r.night.Rows > 0, r.seed),
		Data: [32]byte{r.data, r.parts}, Parts: [32]byte{r.parts}, Meaning: [32]byte{r.parts}, Start: [32]byte{r.start},
	}
	if r.start != 0 {
		id.Origin = "checkpoint"
	}
	return Node{name, stage, id}
}

var (
	plain, fork = run{}, run{start: 1}

	scratch = run{parts: 1, night: supply.Night{Rows: 90}}
	stale   = run{parts: 2, start: 1, night: supply.Night{First: 2, Rows: 60}}
	current = run{parts: 3, start: 2, night: supply.Night{First: 5, Rows: 50}}
	revised = run{parts: 4, night: supply.Night{Rows: 40, Revision: 1}}

	runs = []run{
		plain, fork, {start: 2}, {seed: 1}, {newer: 1}, {data: 1}, {parts: 1},
		{parts: 1, start: 1}, {newer: 1, start: 1},
		scratch, stale, current, revised,
		{parts: 5, night: scratch.night}, {parts: 6, night: supply.Night{Rows: 30}},
		{newer: 1, night: scratch.night}, {newer: 1, start: 1, night: stale.night}, {seed: 1, night: scratch.night},
	}
)

// forAllPairs calls a function with all pairs of different runs, at all stages, and with all orders of names.
func forAllPairs(f func(x, y run, a, b Node)) {
	for _, x := range runs {
		for _, y := range runs {
			for i := Joining; i <= Finished && x != y; i++ {
				for j := Joining; j <= Finished; j++ {
					for _, name := range []string{"a", "b", "c"} {
						f(x, y, x.at("b", i), y.at(name, j))
					}
				}
			}
		}
	}
}

func anyVersion(int) bool { return true }

// mayYield reports whether a node yields with any peers, and any earlier news of the other.
func mayYield(own, other Node) bool {
	for ; other.Stage >= Joining; other.Stage-- {
		for _, peers := range []Stage{Opening, Member, Finished} {
			if Decide(Meeting{Own: own, Other: other, Peers: peers, CanResume: anyVersion}).Yields() {
				return true
			}
		}
	}
	return false
}

func TestNeverDoBothYieldNorOneThatWouldLoseWork(t *testing.T) {
	isFromScratch := func(r run) bool { return r.night == supply.Night{Rows: r.night.Rows} }
	forAllPairs(func(x, y run, a, b Node) {
		problem := ""
		switch sameLog := x.seed == y.seed && y.night.Rows > 0; {
		case !mayYield(a, b):
			return
		case a.Stage >= Trained:
			problem = "it gives up its steps"
		case !isFromScratch(x) && isFromScratch(y) && (sameLog || b.Stage < Trained):
			problem = "it gives up its history"
		case mayYield(b, a):
			problem = "both yield"
		default:
			return
		}
		t.Fatalf("%+v at stage %d meets %+v of %s at stage %d: %s", x, a.Stage, y, b.Name, b.Stage, problem)
	})
}

func TestAnotherRunDoesNotEndANodeThatBelongsToItsOwn(t *testing.T) {
	forAllPairs(func(x, y run, a, b Node) {
		for _, m := range []Meeting{{Belongs: a.Stage == Joining}, {Peers: Trained}} {
			m.Own, m.Other, m.CanResume = a, b, func(int) bool { return false }
			if d := Decide(m); d.Verdict == Refuse || d.Take.Numerics {
				t.Fatalf("%+v at stage %d meets %+v at stage %d: %+v", x, a.Stage, y, b.Stage, d)
			}
		}
	})
}

func TestOneOfTwoNewNodesOfAJobYields(t *testing.T) {
	forAllPairs(func(x, y run, a, b Node) {
		if x.seed != y.seed || a.hasPeriods() != b.hasPeriods() {
			return
		}
		mustAgree := max(a.Stage, b.Stage) == Joining && a.Name != b.Name
		mustAgree = mustAgree || a.isOtherNight(b) && max(a.Stage, b.Stage) < Trained
		if mustAgree && Decide(Meeting{Own: a, Other: b}).Yields() == Decide(Meeting{Own: b, Other: a}).Yields() {
			t.Fatalf("%+v at stage %d and %+v of %s at stage %d do not agree", x, a.Stage, y, b.Name, b.Stage)
		}
	})
}

func TestDecisions(t *testing.T) {
	meet := func(own run, at Stage, other run, otherAt Stage) Meeting {
		return Meeting{Own: own.at("b", at), Other: other.at("a", otherAt), CanResume: anyVersion}
	}
	wrongJob := func(change func(*Meeting)) Meeting {
		m := meet(plain, Joining, run{seed: 1}, Founding)
		change(&m)
		return m
	}
	restarted := func(otherAt Stage, in run) Meeting {
		m := meet(current, Founding, scratch, otherAt)
		m.Interrupted = [][32]byte{in.at("", Joining).Run.Fingerprint()}
		return m
	}
	neverAnswers := func(m *Meeting) { m.Other.Run, m.Overdue = step.Identity{}, true }
	ask, stay := Decision{Verdict: Ask}, Decision{Verdict: Stay}
	wait, refuse := Decision{Verdict: Wait}, Decision{Verdict: Refuse}
	adopt := func(take Take) Decision { return Decision{Verdict: Adopt, Take: take} }
	numerics, parts := adopt(Take{Numerics: true}), adopt(Take{Parts: true})
	start, both := adopt(Take{Start: true}), adopt(Take{Parts: true, Start: true})
	newerScratch := run{newer: 1, night: scratch.night}
	for name, c := range map[string]struct {
		Meeting
		want   Decision
		reason Reason
	}{
		"wrong job":       {wrongJob(func(*Meeting) {}), refuse, IsNew},
		"its run is gone": {wrongJob(func(m *Meeting) { m.Belongs = true }), stay, Belongs},
		"with a member":   {wrongJob(func(m *Meeting) { m.Peers = Member }), stay, Belongs},
		"with a step":     {wrongJob(func(m *Meeting) { m.Own.Stage = Trained }), stay, HasTrained},
		"both are new":    {wrongJob(func(m *Meeting) { m.Other.Name, m.Other.Stage = "c", Joining }), stay, FirstName},
		"other is gone":   {wrongJob(func(m *Meeting) { m.Gone = true }), wait, OtherIsGone},
		"third run":       {wrongJob(func(m *Meeting) { m.ThirdRun = true }), wait, ThirdRun},
		"third run stays": {wrongJob(func(m *Meeting) { m.ThirdRun, m.Overdue = true, true }), refuse, IsNew},
		"no answer yet":   {wrongJob(func(m *Meeting) { m.Other.Run = step.Identity{} }), ask, Undescribed},
		"no answer":       {wrongJob(neverAnswers), refuse, IsNew},

		"numerics come first":  {meet(run{newer: 1}, Joining, fork, Trained), numerics, IsNew},
		"a founder's numerics": {meet(run{newer: 1}, Founding, plain, Trained), stay, Belongs},
		"parts":                {meet(run{parts: 1}, Founding, plain, Trained), parts, OtherHasBegun},
		"fork":                 {meet(plain, Founding, fork, Joining), start, OtherIsFork},
		"fork of other parts":  {meet(run{parts: 1}, Joining, fork, Joining), both, OtherIsFork},
		"has the fork":         {meet(fork, Joining, plain, Founding), wait, OtherYields},
		"too late to fork":     {meet(fork, Joining, plain, Trained), refuse, IsNew},

		"later start":       {meet(stale, Founding, current, Joining), start, OtherNightWins},
		"night has begun":   {meet(current, Joining, stale, Member), start, OtherNightWins},
		"night is outdated": {meet(stale, Joining, current, Finished), stay, OtherIsOver},
		"both have trained": {meet(stale, Trained, current, Trained), stay, HasTrained},
		"lost history":      {meet(current, Joining, scratch, Trained), stay, KeepsHistory},
		"excluded rows":     {meet(current, Joining, revised, Trained), parts, OtherNightWins},
		"history's version": {meet(newerScratch, Founding, current, Joining), numerics, OtherHasHistory},

		"first night continues": {restarted(Trained, scratch), parts, OtherNightWins},
		"it begins again":       {restarted(Member, scratch), wait, OtherYields},
		"another first night":   {restarted(Trained, run{parts: 5, night: scratch.night}), stay, KeepsHistory},

		"fit":             {meet(plain, Opening, plain, Joining), parts, HasNoRun},
		"fit of a night":  {meet(scratch, Opening, current, Joining), both, HasNoRun},
		"fit of numerics": {meet(run{newer: 1}, Opening, plain, Joining), numerics, HasNoRun},
		"fit of a job":    {meet(run{seed: 1}, Opening, plain, Joining), refuse, HasNoRun},
	} {
		c.want.Reason = c.reason
		if got := Decide(c.Meeting); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestAnInterruptedNightChangesOnlyTheMeetingWithItsTrainedNodes(t *testing.T) {
	forAllPairs(func(x, y run, a, b Node) {
		m := Meeting{Own: a, Other: b}
		usual := Decide(m)
		m.Interrupted = [][32]byte{b.Run.Fingerprint()}
		got := Decide(m)
		mayReturn := a.Stage < Trained && b.Stage >= Trained && a.isOtherNight(b)
		if got.Reason == "" || got != usual && !mayReturn {
			t.Fatalf("%+v at stage %d meets %+v at stage %d: %+v instead of %+v", x, a.Stage, y, b.Stage, got, usual)
		}
	})
}

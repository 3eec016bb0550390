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
	stay, wait, refuse := Decision{Verdict: Stay}, Decision{Verdict: Wait}, Decision{Verdict: Refuse}
	numerics, parts := Decision{Adopt, Take{Numerics: true}}, Decision{Adopt, Take{Parts: true}}
	start, both := Decision{Adopt, Take{Start: true}}, Decision{Adopt, Take{Parts: true, Start: true}}
	for name, c := range map[string]struct {
		Meeting
		want Decision
	}{
		"wrong job":       {wrongJob(func(*Meeting) {}), refuse},
		"its run is gone": {wrongJob(func(m *Meeting) { m.Belongs = true }), stay},
		"with a member":   {wrongJob(func(m *Meeting) { m.Peers = Member }), stay},
		"other is gone":   {wrongJob(func(m *Meeting) { m.Gone = true }), wait},
		"third run":       {wrongJob(func(m *Meeting) { m.ThirdRun = true }), wait},
		"third run stays": {wrongJob(func(m *Meeting) { m.ThirdRun, m.Overdue = true, true }), refuse},
		"no answer yet":   {wrongJob(func(m *Meeting) { m.Other.Run = step.Identity{} }), Decision{Verdict: Ask}},
		"no answer":       {wrongJob(func(m *Meeting) { m.Other.Run, m.Overdue = step.Identity{}, true }), refuse},

		"numerics come first":  {meet(run{newer: 1}, Joining, fork, Trained), numerics},
		"a founder's numerics": {meet(run{newer: 1}, Founding, plain, Trained), stay},
		"parts":                {meet(run{parts: 1}, Founding, plain, Trained), parts},
		"fork":                 {meet(plain, Founding, fork, Joining), start},
		"fork of other parts":  {meet(run{parts: 1}, Joining, fork, Joining), both},
		"has the fork":         {meet(fork, Joining, plain, Founding), wait},
		"too late to fork":     {meet(fork, Joining, plain, Trained), refuse},

		"later start":       {meet(stale, Founding, current, Joining), start},
		"night has begun":   {meet(current, Joining, stale, Member), start},
		"night is outdated": {meet(stale, Joining, current, Finished), stay},
		"lost history":      {meet(current, Joining, scratch, Trained), stay},
		"excluded rows":     {meet(current, Joining, revised, Trained), parts},
		"history's version": {meet(run{newer: 1, night: scratch.night}, Founding, current, Joining), numerics},

		"fit":             {meet(plain, Opening, plain, Joining), parts},
		"fit of a night":  {meet(scratch, Opening, current, Joining), both},
		"fit of numerics": {meet(run{newer: 1}, Opening, plain, Joining), numerics},
		"fit of a job":    {meet(run{seed: 1}, Opening, plain, Joining), refuse},
	} {
		if got := Decide(c.Meeting); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

package chaos

import (
	"reflect"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

func options(seed uint64) Options {
	return Options{Seed: seed, Faults: 400, Every: 2500 * time.Millisecond, Nodes: 5, Kinds: Kinds()}
}

func TestAScriptIsAFunctionOfItsSeed(t *testing.T) {
	a := Draw(options(7))
	if !reflect.DeepEqual(a, Draw(options(7))) {
		t.Error("one seed draws two scripts")
	}
	if reflect.DeepEqual(a, Draw(options(8))) {
		t.Error("two seeds draw one script")
	}
}

func TestAScriptHasAllKindsAtThePace(t *testing.T) {
	s := Draw(options(1))
	met, coordinator, overlap := map[Kind]int{}, 0, 0
	for i, f := range s {
		met[f.Kind]++
		if f.Coordinator {
			coordinator++
		}
		if i > 0 {
			before := s[i-1]
			if f.At < before.At {
				t.Fatalf("%v comes after %v", f, before)
			}
			if f.At < before.At+before.Lasts {
				overlap++
			}
		}
		if h := distributionOf(f.Kind); f.Lasts < h.least || f.Lasts > h.most || f.Node < 0 || f.Node >= 5 {
			t.Errorf("%v", f)
		}
	}
	for _, k := range Kinds() {
		if met[k] == 0 {
			t.Errorf("%s is not drawn", k)
		}
	}
	if n := len(s); coordinator < n*2/5 || coordinator > n*3/5 || overlap < n/10 || overlap > n/2 {
		t.Errorf("of %d faults %d hit the coordinator, %d overlap", n, coordinator, overlap)
	}
	last := s[len(s)-1].At
	if pace := last / time.Duration(len(s)); pace < 2400*time.Millisecond || pace > 2600*time.Millisecond {
		t.Errorf("one fault every %v", pace)
	}
}

func TestAScriptHasOnlyTheKindsOfItsOptions(t *testing.T) {
	o := options(3)
	o.Kinds = []Kind{Freeze, Loss}
	for _, f := range Draw(o) {
		if f.Kind != Freeze && f.Kind != Loss {
			t.Fatalf("%v", f)
		}
	}
}

func TestFaultsAddUpToLinks(t *testing.T) {
	on := func(victim int, f Fault) *Played { return &Played{Fault: f, victim: victim} }
	oneWay := func(victim int, d Direction) *Played {
		return on(victim, Fault{Kind: OneWay, Direction: d, With: []int{2}})
	}
	for name, c := range map[string]struct {
		active []*Played
		want   [4]rig.Link
	}{
		"partition":                 {[]*Played{on(1, Fault{Kind: Partition, With: []int{3, 0}})}, [4]rig.Link{{Cut: []int{1, 3}}, {Cut: []int{0, 2}}, {Cut: []int{1, 3}}, {Cut: []int{0, 2}}}},
		"partition with the victim": {[]*Played{on(1, Fault{Kind: Partition, With: []int{1, 0}})}, [4]rig.Link{{Cut: []int{2, 3}}, {Cut: []int{2, 3}}, {Cut: []int{0, 1}}, {Cut: []int{0, 1}}}},
		"out":                       {[]*Played{oneWay(1, Out)}, [4]rig.Link{1: {Cut: []int{0, 2, 3}}}},
		"in":                        {[]*Played{oneWay(0, In)}, [4]rig.Link{{}, {Cut: []int{0}}, {Cut: []int{0}}, {Cut: []int{0}}}},
		"pairs":                     {[]*Played{oneWay(0, Pair), oneWay(2, Pair)}, [4]rig.Link{0: {Cut: []int{2}}, 2: {Cut: []int{3}}}},
		"down and slow":             {[]*Played{on(0, Fault{Kind: LinkDown}), on(1, Fault{Kind: Bandwidth, Amount: 5})}, [4]rig.Link{{Down: true}, {Rate: 5e6}}},
		"delays":                    {[]*Played{on(0, Fault{Kind: Delay, Amount: 20}), on(0, Fault{Kind: Delay, Amount: 30})}, [4]rig.Link{{Delay: 50 * time.Millisecond}}},
		"losses":                    {[]*Played{on(0, Fault{Kind: Loss, Amount: 0.5}), on(0, Fault{Kind: Loss, Amount: 0.5})}, [4]rig.Link{{Loss: 0.75}}},
		"no fault of a link":        {[]*Played{on(0, Fault{Kind: Starve, Amount: 0.5})}, [4]rig.Link{}},
	} {
		for i, want := range c.want {
			want.Burst = linkBurst
			if got := linkOf(i, 4, 0, c.active); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: node %d has the link %+v, want %+v", name, i, got, want)
			}
		}
	}
}

func TestAJobOutlastsItsScriptEvenIfNoFaultSlowsItDown(t *testing.T) {
	const seed, rate = 4254, 300 // steps per second
	o := options(seed)
	o.Faults = 30
	script, job := Draw(o), MNIST()
	lasts := time.Duration(job.epochsFor(script.end(), rate)*job.Steps()) * time.Second / rate
	for _, f := range script {
		if f.At+f.Lasts >= lasts {
			t.Errorf("seed %d: the job ends after %v, before this fault does: %v", seed, lasts, f)
		}
	}
}

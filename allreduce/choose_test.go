package allreduce

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestTheScaleOfAModelIsRoughAndMonotonic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := rapid.Int64Range(1, 1<<32-1).Draw(t, "d")
		got := unscaled(scaled(time.Duration(d)))
		if got > uint64(d) || float64(got)*1.15 < float64(d)-1 {
			t.Fatalf("%d is stored as %d", d, got)
		}
	})
	for b := byte(8); b < 255; b++ {
		if unscaled(b+1) < unscaled(b) {
			t.Fatalf("%d means more than %d", b, b+1)
		}
	}
	if scaled(0) != 0 || scaled(-1) != 0 || scaled(time.Hour) != 255 {
		t.Error("the ends of the scale")
	}
}

func TestSlowestTakesTheGreaterOfEachNumber(t *testing.T) {
	us := time.Microsecond
	a := NewModel(LinkCost{30 * us, 5 * us, 400 * us}, LinkCost{})
	b := NewModel(LinkCost{20 * us, 9 * us, 300 * us}, LinkCost{time.Millisecond, us, us})
	if got, want := slowest(a, b), NewModel(LinkCost{30 * us, 9 * us, 400 * us}, LinkCost{time.Millisecond, us, us}); got != want {
		t.Errorf("%x, want %x", got, want)
	}
}

// TestChoices has a table: costs of links, number of ranks and elements.
func TestChoices(t *testing.T) {
	us := time.Microsecond
	unix := LinkCost{25 * us, 6 * us, 300 * us}                 // sockets of one machine
	lan := LinkCost{60 * us, 8 * us, 900 * us}                  // 10 Gbit/s
	wan := LinkCost{15 * time.Millisecond, 8 * us, 80_000 * us} // 100 Mbit/s
	zones := []int{0, 0, 0, 0, 1, 1, 1, 1}
	for _, c := range []struct {
		name     string
		near     LinkCost
		far      LinkCost
		world    int
		zones    []int
		elements int
		want     Algorithm
	}{
		{"headers alone", unix, LinkCost{}, 2, nil, 0, Exchange},
		{"4 KiB", unix, LinkCost{}, 2, nil, 1 << 10, Exchange},
		{"64 KiB", unix, LinkCost{}, 2, nil, 16 << 10, Exchange},
		{"1 MiB", unix, LinkCost{}, 2, nil, 256 << 10, Direct},
		{"256 MiB", unix, LinkCost{}, 2, nil, 64 << 20, Direct},
		{"4 KiB of 8", unix, LinkCost{}, 8, nil, 1 << 10, Exchange},
		{"1 MiB of 8", unix, LinkCost{}, 8, nil, 256 << 10, Direct},
		{"4 KiB, network", lan, LinkCost{}, 4, nil, 1 << 10, Exchange},
		{"64 MiB, network", lan, LinkCost{}, 4, nil, 16 << 20, Direct},
		{"nothing is known", LinkCost{}, LinkCost{}, 4, nil, 1 << 10, Exchange},
		{"a large world, little", lan, LinkCost{}, 40, nil, 1 << 10, Binomial},
		{"a large world, much", lan, LinkCost{}, 40, nil, 16 << 20, Binomial},
		{"a large world of zones, much", lan, wan, 40, slices.Repeat(zones, 5), 16 << 20, TwoLevel},
		{"zones, little", unix, wan, 8, zones, 1 << 8, Exchange},
		{"zones, much", unix, wan, 8, zones, 16 << 20, TwoLevel},
		{"zones that are as near", unix, unix, 8, zones, 16 << 20, Direct},
		{"a very slow network, very much", LinkCost{Beta: 4 * time.Second}, LinkCost{}, 16, nil, 38 << 20, Direct},
	} {
		if got := cheapest(NewModel(c.near, c.far), c.elements, c.world, c.zones, DefaultSegmentBytes); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
			for _, a := range Algorithms(c.world, c.zones) {
				t.Logf("%v: %v", a, time.Duration(cost(a, NewModel(c.near, c.far), c.elements, c.world, c.zones, DefaultSegmentBytes)))
			}
		}
	}
}

func TestRanksAgreeOnWhatTheyPrefer(t *testing.T) {
	const unheard = numAlgorithms // its preference has not arrived
	const cheapest = Exchange     // for this vector
	for _, c := range []struct {
		preferred []Algorithm
		want      Algorithm
	}{
		{[]Algorithm{Auto, Auto, Auto, Auto}, cheapest},
		{[]Algorithm{Auto, Auto, Auto, Ring}, Ring},
		{[]Algorithm{Binomial, Auto, Binomial, Auto}, Binomial},
		{[]Algorithm{Exchange, Binomial, Exchange, Auto}, Ring},
		{[]Algorithm{Ring, Exchange}, Ring},
		{[]Algorithm{TwoLevel, Exchange}, Ring}, // there is only one zone
		{[]Algorithm{Binomial, Binomial}, Ring}, // it needs four ranks
		{slices.Repeat([]Algorithm{Direct}, MaxMesh+1), Ring},
		{[]Algorithm{Ring, Ring, unheard}, cheapest},
	} {
		var ranks []*Reducer
		var reported []Model
		for rank, a := range c.preferred {
			r := New(Config{Rank: rank, World: len(c.preferred)})
			if a != unheard {
				r.prefer(a)
			}
			r.Linked()
			r.SetModel(NewModel(assumed, assumed))
			ranks, reported = append(ranks, r), append(reported, r.ownModel)
		}
		for rank, r := range ranks {
			r.models = reported
			if got := r.Choose(Auto, 16); got != c.want {
				t.Errorf("%v: rank %d chooses %v, want %v", c.preferred, rank, got, c.want)
			}
		}
	}
}

func TestRanksKeepTheRingUnlessAnotherAlgorithmSavesATenth(t *testing.T) {
	const world = 8
	link := func(roundTrip time.Duration) Model { // 100 Mbit/s
		return NewModel(LinkCost{roundTrip / 2, 8 * time.Microsecond, 80 * time.Millisecond}, LinkCost{})
	}
	for _, c := range []struct {
		roundTrip time.Duration
		elements  int
		want      Algorithm
	}{
		{200 * time.Microsecond, 1 << 20, Ring},
		{200 * time.Microsecond, 1 << 10, Direct},
		{14 * time.Millisecond, 1 << 20, Ring},   // Direct saves 9 %
		{18 * time.Millisecond, 1 << 20, Direct}, // 11 %
	} {
		var ranks []*Reducer
		var reported []Model
		for rank := range world {
			r := New(Config{Rank: rank, World: world})
			r.prefer(Auto)
			r.Linked()
			r.SetModel(link(c.roundTrip))
			ranks, reported = append(ranks, r), append(reported, r.ownModel)
		}
		for rank, r := range ranks {
			r.models = reported
			if got := r.Choose(Auto, c.elements); got != c.want {
				t.Errorf("%+v: rank %d chooses %v", c, rank, got)
			}
		}
	}
}

func TestChooseReturnsAPossibleAlgorithm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(1, 64).Draw(t, "world")
		var zones []int
		if rapid.Bool().Draw(t, "zoned") {
			zones = rapid.SliceOfN(rapid.IntRange(0, 3), size, size).Draw(t, "zones")
		}
		m := Model(rapid.Uint64().Draw(t, "model"))
		a := cheapest(m, rapid.IntRange(0, 1<<27).Draw(t, "elements"), size, zones, 8*rapid.IntRange(1, 1<<17).Draw(t, "segment"))
		if !slices.Contains(Algorithms(size, zones), a) {
			t.Fatalf("%v", a)
		}
	})
}

// WorkOf must agree with what the busiest rank's schedule sends and receives.
func TestWorkMatchesTheSchedules(t *testing.T) {
	const elements, segment = 3 * 5 * 7 * 16 * 64, 1 << 16
	for _, world := range []int{2, 3, 4, 7, 8, 16, 40, 64} {
		zones := make([]int, world)
		for r := range zones {
			zones[r] = r / 4
		}
		for _, a := range Algorithms(world, zones) {
			var bytes, headers uint64
			for rank := range world {
				s := NewSchedule(a, rank, world, zones)
				in, out := taken(s, elements, world)
				bytes = max(bytes, in)
				headers = max(headers, out)
			}
			near, far := WorkOf(a, elements, world, zones, segment)
			if a == Binomial { // in zones, WorkOf counts the bytes on a shared uplink
				near, far = WorkOf(a, elements, world, nil, segment)
			}
			work := near.Bytes + far.Bytes
			if !severalZones(zones) {
				work = near.Bytes
			}
			most := bytes
			if a == TwoLevel { // WorkOf counts a head's part twice, since zones differ in size
				most = bytes * 8 / 5
			}
			if work+elements/8 < bytes || work > most+elements/8 {
				t.Errorf("%v of %d: %d bytes, the busiest rank receives %d", a, world, work, bytes)
			}
			if near.Frames+far.Frames < headers {
				t.Errorf("%v of %d: %d frames, %d of headers alone", a, world, near.Frames+far.Frames, headers)
			}
		}
	}
}

// taken returns the bytes of elements that a rank receives, and the headers that it sends.
func taken(s Schedule, elements, world int) (bytes, headers uint64) {
	if s.Algorithm == Exchange {
		bytes = uint64(8 * elements * (world - 1))
	} else {
		for _, p := range s.Chunks {
			bytes += uint64(8 * elements / len(s.Chunks) * len(p.Children))
			if p.Parent >= 0 {
				bytes += uint64(4 * elements / len(s.Chunks))
			}
		}
	}
	for _, p := range s.Heads {
		headers += uint64(len(p.Children))
	}
	return bytes, headers
}

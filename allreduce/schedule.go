package allreduce

import (
	"fmt"
	"math/bits"
	"slices"
)

// Algorithm is an all-reduce algorithm. All give bit-identical results, since the summands are integers.
type Algorithm uint8

// The algorithms. The package documentation compares their costs.
const (
	Auto     Algorithm = iota // the cheapest by the Model
	Ring                      // each chunk passes all ranks in turn, twice
	Direct                    // each chunk's summands go straight to its owner, which sends the result to all
	_                         // unused; the orders that hosts have stored name an algorithm by its number
	TwoLevel                  // within each zone, between zones, and back
	Exchange                  // every rank sends its whole vector to every other one
	Binomial                  // each chunk goes up and down a binomial tree, over links that span powers of two

	numAlgorithms
)

var algorithmNames = map[Algorithm]string{
	Auto: "auto", Ring: "ring", Direct: "direct", TwoLevel: "two-level", Exchange: "exchange", Binomial: "binomial",
}

// String returns the algorithm's name in lower case.
func (a Algorithm) String() string {
	if name, ok := algorithmNames[a]; ok {
		return name
	}
	return fmt.Sprintf("algorithm %d", uint8(a))
}

// ParseAlgorithm returns the algorithm whose [Algorithm.String] is name.
func ParseAlgorithm(name string) (Algorithm, error) {
	for a := range numAlgorithms {
		if known, ok := algorithmNames[a]; ok && known == name {
			return a, nil
		}
	}
	return Auto, fmt.Errorf("%q is not allowed (want auto, ring, direct, exchange, binomial or two-level)", name)
}

// MaxMesh is the largest world in which every rank has a link to every other one. Larger worlds have the links
// that Ring, Binomial and TwoLevel need, and only these algorithms.
const MaxMesh = 16

// Algorithms lists the algorithms available for a world size. zones has the zone of each rank, or is nil if there is
// only one.
func Algorithms(world int, zones []int) []Algorithm {
	all := []Algorithm{Ring}
	if world <= MaxMesh {
		all = append(all, Direct, Exchange)
	}
	if severalZones(zones) {
		all = append(all, TwoLevel)
	}
	if world > 3 { // or else it is Direct
		all = append(all, Binomial)
	}
	return all
}

func severalZones(zones []int) bool {
	return slices.ContainsFunc(zones, func(z int) bool { return z != zones[0] })
}

// Schedule is one rank's part in an algorithm: its place in each of the trees that frames follow. Sums go up
// the tree of their chunk, from Children to Parent, to its root, which owns the chunk; results come down the
// same tree. The header of rank r comes down the tree Heads[r].
type Schedule struct {
	Algorithm Algorithm
	Chunks    []Place // by the rank that owns the chunk; in an Exchange a single place without links
	Heads     []Place // by rank
}

// Place is the position of one rank in a tree.
type Place struct {
	Root     int   // rank of the tree's root
	Parent   int   // next rank towards the root; -1 at the root
	Children []int // next ranks away from the root
}

// NewSchedule returns the schedule of one rank. zones is used by TwoLevel only. It panics if a is not one of
// Algorithms.
func NewSchedule(a Algorithm, rank, world int, zones []int) Schedule {
	if !slices.Contains(Algorithms(world, zones), a) {
		panic(fmt.Sprintf("allreduce: %v is not possible in a world of %d", a, world))
	}
	s := Schedule{Algorithm: a, Heads: make([]Place, world)}
	for q := range world {
		switch a {
		case Ring:
			s.Heads[q] = chain(q, rank, world)
		case TwoLevel:
			s.Heads[q] = twoLevels(q, rank, zones)
		case Binomial:
			s.Heads[q] = binomial(q, rank, world)
		default:
			s.Heads[q] = star(q, rank, world)
		}
	}
	s.Chunks = s.Heads
	if a == Exchange {
		s.Chunks = []Place{{Root: rank, Parent: -1}}
	}
	return s
}

// star returns a place in the tree in which all ranks are children of the root. The children begin with the
// rank after the root, so that roots do not all begin with the same one.
func star(root, rank, world int) Place {
	if rank != root {
		return Place{Root: root, Parent: root}
	}
	p := Place{Root: root, Parent: -1}
	for i := 1; i < world; i++ {
		p.Children = append(p.Children, (root+i)%world)
	}
	return p
}

// binomial returns a place in the tree in which the rank d places after the root has the children d+2^k, for all 2^k > d. The trees of
// all roots together use only links that span a power of two, and load all ranks equally, for any world size.
func binomial(root, rank, world int) Place {
	p := Place{Root: root, Parent: -1}
	d := (rank - root + world) % world
	span := 1 << bits.Len(uint(d))
	if d > 0 {
		p.Parent = (rank - span/2 + world) % world
	}
	for ; d+span < world; span *= 2 {
		p.Children = append(p.Children, (rank+span)%world)
	}
	return p
}

// twoLevels returns a place in the tree in which the root has its own zone, and one head of each other zone, as
// children, and each head has its zone. Heads take turns, by the root's index in its zone.
func twoLevels(root, rank int, zones []int) Place {
	p := Place{Root: root, Parent: root}
	turn := 0 // index of the root in its zone
	for q := range root {
		if zones[q] == zones[root] {
			turn++
		}
	}
	head := headOf(zones, zones[rank], turn)
	switch {
	case rank == root:
		p.Parent = -1
		for q, z := range zones {
			if q != root && (z == zones[root] || q == headOf(zones, z, turn)) {
				p.Children = append(p.Children, q)
			}
		}
	case zones[rank] == zones[root]:
	case rank != head:
		p.Parent = head
	default:
		for q, z := range zones {
			if z == zones[rank] && q != rank {
				p.Children = append(p.Children, q)
			}
		}
	}
	return p
}

// headOf returns the member of a zone with index turn, modulo the zone's size.
func headOf(zones []int, zone, turn int) int {
	var members []int
	for q, z := range zones {
		if z == zone {
			members = append(members, q)
		}
	}
	return members[turn%len(members)]
}

// peersOf lists the ranks that a rank has links to, in order: all that one of Algorithms needs.
func peersOf(rank, world int, zones []int) (peers []int) {
	linked := make([]bool, world)
	for _, a := range Algorithms(world, zones) {
		s := NewSchedule(a, rank, world, zones)
		for _, places := range [][]Place{s.Chunks, s.Heads} {
			for _, p := range places {
				if p.Parent >= 0 {
					linked[p.Parent] = true
				}
				for _, c := range p.Children {
					linked[c] = true
				}
			}
		}
	}
	for q := range world {
		if linked[q] {
			peers = append(peers, q)
		}
	}
	return peers
}

package view

import (
	"cmp"
	"slices"
)

// bySeniority orders members: the earlier entry first, joining nodes last, then by name.
func bySeniority(a, b Member) int {
	// A joining node has entry 0; less 1, that is the greatest number.
	return cmp.Or(cmp.Compare(a.Entry-1, b.Entry-1), a.Node().compare(b.Node()))
}

// ringOrder is the order of a ring without bad links: nodes of one zone side by side, then by seniority.
func ringOrder(a, b Member) int { return cmp.Or(cmp.Compare(a.Zone, b.Zone), bySeniority(a, b)) }

// arrange puts members into ring order such that no two neighbours have a bad link. Where that is impossible (three nodes are
// all neighbours), the less senior node of a bad link is left out for now, and the others train.
func arrange(members []Member, bad func(a, b Node) bool) (ring, out []Member) {
	ring = slices.Clone(members)
	slices.SortFunc(ring, ringOrder)
	for {
		for improve(ring, bad) {
		}
		places := badPlaces(ring, bad)
		if len(places) == 0 {
			return ring, out
		}
		i := places[0]
		j := (i + 1) % len(ring)
		if bySeniority(ring[i], ring[j]) > 0 {
			j = i
		}
		out = append(out, ring[j])
		ring = slices.Delete(ring, j, j+1)
	}
}

// improve makes the first swap of two members that lowers the number of bad links. It reports whether there was one.
func improve(ring []Member, bad func(a, b Node) bool) bool {
	places, n := badPlaces(ring, bad), len(ring)
	for i := range ring {
		for j := i + 1; j < n; j++ {
			if !slices.ContainsFunc(places, func(p int) bool { return p == i || p == j || (p+1)%n == i || (p+1)%n == j }) {
				continue // a swap of two members with good links only does not help
			}
			ring[i], ring[j] = ring[j], ring[i]
			if len(badPlaces(ring, bad)) < len(places) {
				return true
			}
			ring[i], ring[j] = ring[j], ring[i]
		}
	}
	return false
}

// badPlaces returns the places whose link to the next place of the ring is bad.
func badPlaces(ring []Member, bad func(a, b Node) bool) (places []int) {
	for i := range ring {
		if len(ring) > 1 && bad(ring[i].Node(), ring[(i+1)%len(ring)].Node()) {
			places = append(places, i)
		}
	}
	return places
}

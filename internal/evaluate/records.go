package evaluate

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
)

// The unit of a comparison is the record in the user's file. A record is one sample, except that a tagged text has a
// sample for each of its windows. These samples are consecutive, and the first stands for the record. The released
// scores of a single model count each window as a record.

// recordID returns the ID of the record of sample i.
func (s *set) recordID(i int) uint64 {
	if s.joinsWindows {
		return record.IDOf(s.data.ID(i))
	}
	return s.data.ID(i)
}

// continues reports whether sample i exists and is a window of its record other than the first.
func (s *set) continues(i int) bool { return i < s.data.Len() && s.recordID(i) != s.data.ID(i) }

// records returns the first sample of each record.
func (s *set) records() (first []int) {
	for i := range s.data.Len() {
		if !s.continues(i) {
			first = append(first, i)
		}
	}
	return first
}

// recordsByID maps the ID of each record to its first sample.
func (s *set) recordsByID() map[uint64]int {
	byID := make(map[uint64]int, s.data.Len())
	for _, i := range s.records() {
		byID[s.data.ID(i)] = i
	}
	return byID
}

// samplesOf returns all samples of some records.
func (s *set) samplesOf(records []int) (all []int) {
	for _, first := range records {
		all = append(all, first)
		for i := first + 1; s.continues(i); i++ {
			all = append(all, i)
		}
	}
	return all
}

// keep removes from data the records whose IDs are not in byID. data becomes nil if no record remains.
func (s *set) keep(byID map[uint64]int) {
	s.data = dataset.Filter(s.data, func(i int) bool {
		_, kept := byID[s.recordID(i)]
		return kept
	})
}

package nested

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
)

// A Survey finds the shape of some values. The zero value has seen none.
type Survey struct {
	values  int         // that are not absent
	lengths map[int]int // the number of vectors of each length
	objects int
	keys    map[string]*Survey // of these objects; incomplete beyond MaxParts
}

// Add adds a field of the column.
func (s *Survey) Add(field []byte) { s.add(column.Trim(field), 0) }

func (s *Survey) add(value []byte, depth int) {
	if isAbsent(value) {
		return
	}
	s.values++
	if _, n := appendVector(nil, value); n > 0 {
		if s.lengths == nil {
			s.lengths = map[int]int{}
		}
		s.lengths[n]++
		return
	}
	keys := objectOf(value)
	if keys == nil || depth == maxDepth {
		return
	}
	s.objects++
	if s.keys == nil {
		s.keys = map[string]*Survey{}
	}
	for key, member := range keys {
		if s.keys[key] == nil && len(s.keys) <= MaxParts {
			s.keys[key] = &Survey{}
		}
		if s.keys[key] != nil {
			s.keys[key].add(member, depth+1)
		}
	}
}

// Shape returns the shape that 99 % of the values have. ok is false if there is none, or if it has too many parts.
func (s *Survey) Shape(name string) (shape Shape, ok bool) {
	shape = Shape{Name: name}
	usual := func(n int) bool { return 100*n >= 99*s.values }
	for length, n := range s.lengths {
		if usual(n) {
			shape.Len = length
		}
	}
	if usual(s.objects) && len(s.keys) <= MaxParts {
		for _, key := range slices.Sorted(maps.Keys(s.keys)) {
			member, _ := s.keys[key].Shape(key) // any other value is a single part
			shape.Keys = append(shape.Keys, member)
		}
	}
	if shape.Width() > MaxParts {
		return Shape{Name: name}, false
	}
	return shape, shape.Len+len(shape.Keys) > 0
}

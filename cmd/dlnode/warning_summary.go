package main

import (
	"fmt"
	"strings"
)

// A warningSummary merges the warnings of many samples, so that each kind is printed once. Its zero value is empty.
type warningSummary struct {
	byKind map[any]*warningGroup
	groups []*warningGroup // in order of first occurrence
}

// A warningGroup holds the warnings of one kind.
type warningGroup struct {
	first  string   // text of the first warning
	more   int      // number of further warnings
	places []string // of the first maxPlaces further warnings
}

const maxPlaces = 3

// A place is the origin of a sample. line is 0 for a whole file.
type place struct {
	file string
	line int
}

func (p place) String() string {
	if p.line == 0 {
		return p.file
	}
	return fmt.Sprintf("%s:%d", p.file, p.line)
}

// add counts a warning. kind must be comparable. text is called only for the first warning of a kind.
func (s *warningSummary) add(kind any, at place, text func() string) {
	if g := s.byKind[kind]; g != nil {
		if g.more++; g.more <= maxPlaces {
			g.places = append(g.places, at.String())
		}
		return
	}
	if s.byKind == nil {
		s.byKind = map[any]*warningGroup{}
	}
	s.byKind[kind] = &warningGroup{first: text()}
	s.groups = append(s.groups, s.byKind[kind])
}

func (s *warningSummary) print(notef func(format string, args ...any)) {
	for _, g := range s.groups {
		switch places := strings.Join(g.places, ", "); {
		case g.more == 0:
			notef("warning: %s", g.first)
		case g.more <= maxPlaces:
			notef("warning: %s; likewise %s", g.first, places)
		default:
			notef("warning: %s; likewise %s and %d more", g.first, places, g.more-maxPlaces)
		}
	}
}

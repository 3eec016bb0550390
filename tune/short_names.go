package tune

import "strings"

// ShortNames returns the shortest unambiguous suffix of each parameter's name: dense.units for model[1].dense.units if there
// is also model[2].lstm.units.
func (s *Search) ShortNames() []string {
	ends := map[string]int{}
	for i := range s.Params {
		for _, end := range endings(s.Params[i].Name) {
			ends[end]++
		}
	}
	out := make([]string, len(s.Params))
	for i := range s.Params {
		for _, end := range endings(s.Params[i].Name) {
			out[i] = end
			if ends[end] == 1 {
				break
			}
		}
	}
	return out
}

// endings returns the suffixes of a name at its dots, shortest first.
func endings(name string) (all []string) {
	for rest := name; ; {
		i := strings.LastIndexByte(rest, '.')
		all = append(all, name[i+1:])
		if i < 0 {
			return all
		}
		rest = rest[:i]
	}
}

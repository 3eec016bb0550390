package tune

import "strings"

// ShortNames returns the name of each parameter without the parts in front that it needs not to be told from the others:
// dense.units for model[1].dense.units, if there is also model[2].lstm.units.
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
			if out[i] = end; ends[end] == 1 {
				break
			}
		}
	}
	return out
}

// endings returns the ends of a name that begin with one of its parts, the shortest first.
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

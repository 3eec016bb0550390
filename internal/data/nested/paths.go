package nested

// Paths returns the way to each of the [Shape.Parts]: the name of the shape, then keys as strings and indices as ints.
func (s *Shape) Paths() (paths [][]any) {
	for i := range s.Len {
		paths = append(paths, []any{s.Name, i})
	}
	for i := range s.Keys {
		for _, path := range s.Keys[i].Paths() {
			paths = append(paths, append([]any{s.Name}, path...))
		}
	}
	if paths == nil {
		return [][]any{{s.Name}}
	}
	return paths
}

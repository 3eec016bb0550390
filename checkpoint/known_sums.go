package checkpoint

import "slices"

// TensorSums returns the entries of the files with tensors, for [Snapshot.Sums].
func (m Manifest) TensorSums() []FileSum {
	hasNoTensors := func(f FileSum) bool { return f.Name != modelFile && f.Name != stateFile }
	return slices.DeleteFunc(slices.Clone(m.Files), hasNoTensors)
}

// summed is content whose SHA-256 is known.
type summed struct {
	content
	sum Hash
}

// withSum returns a part with its SHA-256, if sums has an entry with its name and size.
func (p part) withSum(sums []FileSum) part {
	for _, f := range sums {
		if f.Name == p.name && f.Size == p.size {
			p.content = summed{p.content, f.SHA256}
		}
	}
	return p
}

// hasExactly reports whether the checkpoint in dir has a manifest and its files. Comparing them is several times
// faster than hashing them.
func (s *Store) hasExactly(dir string, want Manifest, ps []part) bool {
	defer s.Hold(dir)()
	got, err := s.readManifest(dir)
	differs := func(p part) bool { return !s.has(dir, p) }
	return err == nil && got.Seal == want.Seal && !slices.ContainsFunc(ps, differs)
}

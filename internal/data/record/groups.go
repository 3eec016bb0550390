package record

// largestGroup returns the size of the largest group that stays together among n records. A larger group would change
// the size of a split too much. In a small dataset, 1 % would be too few for the copies of one record.
func largestGroup(n int) int { return max(n/100, min(n/20, 8)) }

// Unite forms groups of the records whose digest is not 0. Records that are related or have equal digests are in one
// group. Unite returns the least digest of the group for each record, or 0 if the record is alone or its group is too
// large. divided counts the records in groups that are too large.
func (k Kin) Unite(digests []Key) (groups []Key, divided int) {
	sets := make(forest, len(digests))
	sets.joinRelated(Kin{Forms: digests}, digests)
	sets.joinRelated(k, digests)

	n, sizes := 0, make([]int32, len(digests))
	groups = make([]Key, len(digests))
	for i, digest := range digests {
		if digest == 0 {
			continue
		}
		root := sets.root(i)
		if sizes[root] == 0 || digest < groups[root] {
			groups[root] = digest
		}
		sizes[root]++
		n++
	}
	for i := range digests {
		root := sets.root(i)
		size := int(sizes[root])
		if size > max(1, largestGroup(n)) {
			divided++
		}
		if size == 1 || size > largestGroup(n) {
			groups[root] = 0
		}
		groups[i] = groups[root]
	}
	return groups, divided
}

// A forest holds disjoint sets of records. Each element is a record's distance back to its parent, which is 0 for the
// root of a set.
type forest []int32

func (f forest) root(i int) int {
	for f[i] != 0 {
		f[i] += f[i-int(f[i])] // halves the path
		i -= int(f[i])
	}
	return i
}

func (f forest) join(a, b int) {
	a, b = f.root(a), f.root(b)
	f[max(a, b)] = int32(max(a, b) - min(a, b))
}

// joinRelated joins the sets of duplicate records, among the records whose digest is not 0.
func (f forest) joinRelated(k Kin, digests []Key) {
	mayRepeat, first := repeatsIn(k.Forms, k.startForms()), map[Key]int32{}
	for i, form := range k.Forms {
		if form == 0 || digests[i] == 0 || !mayRepeat(form) {
			continue
		}
		if other, seen := first[form]; seen {
			f.join(i, int(other))
		} else {
			first[form] = int32(i)
		}
	}
	for _, s := range k.Starts {
		if other, seen := first[s.Form]; seen && digests[s.Record] != 0 {
			f.join(s.Record, int(other))
		}
	}
}

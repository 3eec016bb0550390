package folder

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/split"
)

// splitDirs holds the folder of each split. Those of the validation and test sets may be nil.
type splitDirs [split.Test + 1]*dir

// candidate is a folder that is named after a split.
type candidate struct {
	*dir
	role split.Split
	rest string
}

// candidates returns the subfolders of top that are named after splits, and the number of other subfolders with samples. A name
// with a rest, such as seg_train, counts only if another split has the same rest. Folders listed in classes never count.
func (l *layout) candidates(top *dir) (found []candidate, others int) {
	roles := map[string]map[split.Split]bool{}
	for _, d := range top.below {
		if r, rest := split.Of(d.name); r != split.None && d.all > 0 {
			if roles[rest] == nil {
				roles[rest] = map[split.Split]bool{}
			}
			roles[rest][r] = true
		}
	}
	for _, d := range top.below {
		r, rest := split.Of(d.name)
		switch {
		case d.all == 0:
		case r == split.None, l.named(d.name), rest != "" && len(roles[rest]) < 2, top.hasOpposite(d.name):
			others++
		default:
			found = append(found, candidate{d, r, rest})
		}
	}
	return found, others
}

// hasOpposite reports whether d has a subfolder with the opposite name, such as invalid for valid. Then both are classes.
func (d *dir) hasOpposite(name string) bool {
	return slices.ContainsFunc(d.below, func(other *dir) bool {
		return strings.EqualFold(other.name, "in"+name) || strings.EqualFold(other.name, "not_"+name)
	})
}

// splits finds the split folders directly below top. It returns nil if there are none, so that the subfolders are classes.
func (l *layout) splits(top *dir) (*splitDirs, error) {
	found, others := l.candidates(top)
	if len(found) == 0 {
		return nil, nil
	}
	p := &splitDirs{}
	var flat *dir // a split without class folders
	for _, c := range found {
		if c.all == c.here {
			if flat == nil || c.role == split.Train {
				flat = c.dir
			}
			continue
		}
		at := &p[c.role]
		switch {
		case *at == nil:
			*at = c.dir
		case c.role == split.Validation && p[split.Test] == nil && !hasRole(found, split.Test): // eval next to val
			p[split.Test] = c.dir
		case c.all > (*at).all:
			*at = c.dir
		}
	}
	switch {
	case p[split.Train] != nil:
		return p, nil
	case others >= 2 && flat != nil && strings.EqualFold(flat.name, "train"): // the vehicle, next to other classes
		return nil, nil
	case others >= 2 && !hasRole(found, split.Train): // the training classes are next to test/
		p[split.Train] = top
		return p, nil
	case flat != nil && others == 0:
		return nil, l.fail("%s contains %d %s, but no class folders (expected %[1]sCLASS/FILE)", flat.path, flat.all, l.noun)
	case flat == nil && others == 0 && len(found) > 1:
		return nil, l.fail("%s and %s are splits, but there is no training folder (expected train/)", found[0].path, found[1].path)
	}
	return nil, nil
}

func hasRole(all []candidate, r split.Split) bool {
	return slices.ContainsFunc(all, func(c candidate) bool { return c.role == r })
}

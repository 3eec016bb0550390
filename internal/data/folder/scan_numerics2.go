package folder

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// scanNumerics2 is [Scan] by the rules of numerics version 2.
func (f *Options) scanNumerics2(files *archive.Files, extensions []string) (*Tree, error) {
	members, err := samplesOf(files, extensions)
	if err != nil {
		return nil, err
	}
	root := commonRoot(members)
	trainAt, testAt := splitPaths(members, root)
	t := &Tree{Files: files, Classes: f.Classes}
	if t.Classes == nil {
		t.Classes = folders(files, members, trainAt)
	}
	if len(t.Classes) < 2 {
		return nil, fmt.Errorf("%s: expected at least 2 class folders, found only %q", files.Path, t.Classes)
	}
	if t.Train, err = t.leaves(members, trainAt, 0); err != nil {
		return nil, err
	}
	if testAt != "" {
		if f.Classes == nil {
			err = t.checkTest(folders(files, members, testAt), testAt, trainAt)
		}
		if err == nil {
			t.Test, err = t.leaves(members, testAt, uint64(len(t.Train)))
		}
	}
	if err != nil {
		return nil, err
	}
	return t, f.order(t)
}

// samplesOf returns the files with one of the extensions.
func samplesOf(files *archive.Files, extensions []string) ([]archive.Member, error) {
	members := slices.DeleteFunc(slices.Clone(files.Members), func(m archive.Member) bool {
		return !slices.Contains(extensions, strings.ToLower(path.Ext(m.Name)))
	})
	if len(members) == 0 {
		return nil, fmt.Errorf("%s: none of its %d files matches %s", files.Path, len(files.Members), "*"+strings.Join(extensions, ", *"))
	}
	return members, checkLinks(files, extensions)
}

// checkTest checks that the classes of the test set are in the training set.
func (t *Tree) checkTest(names []string, testAt, trainAt string) error {
	for _, name := range names {
		if !slices.Contains(t.Classes, name) {
			return fmt.Errorf("%s: %s is not a class of %s (expected one of %s)", t.Files.Path, testAt+name, trainAt, diag.List(t.Classes))
		}
	}
	return nil
}

// commonRoot returns the directory that contains all files, with a trailing slash, or "".
func commonRoot(members []archive.Member) string {
	root := ""
	for {
		first, _, deep := strings.Cut(members[0].Name[len(root):], "/")
		next := root + first + "/"
		for _, m := range members {
			// A directory that has files itself is a class.
			rest, in := strings.CutPrefix(m.Name, next)
			deep = deep && in && strings.Contains(rest, "/")
		}
		if !deep || first == "train" {
			return root
		}
		root = next
	}
}

// splitPaths returns the directories of both splits. testAt is "" if there is no test set.
func splitPaths(members []archive.Member, root string) (trainAt, testAt string) {
	holds := func(dir string) bool {
		return slices.ContainsFunc(members, func(m archive.Member) bool { return strings.HasPrefix(m.Name, root+dir+"/") })
	}
	if !holds("train") {
		return root, ""
	}
	for _, name := range []string{"test", "validation", "val"} {
		if holds(name) {
			return root + "train/", root + name + "/"
		}
	}
	return root + "train/", ""
}

// folders returns the names of the directories directly below dir.
func folders(files *archive.Files, members []archive.Member, dir string) []string {
	var names []string
	for _, d := range files.Dirs {
		if name, in := strings.CutPrefix(d, dir); in && name != "" && !strings.Contains(name, "/") {
			names = append(names, name)
		}
	}
	for _, m := range members {
		if name, _, in := strings.Cut(strings.TrimPrefix(m.Name, dir), "/"); in && strings.HasPrefix(m.Name, dir) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// leaves returns the files of one split, with IDs starting at first.
func (t *Tree) leaves(members []archive.Member, dir string, first uint64) ([]Sample, error) {
	var out []Sample
	count := make([]int, len(t.Classes))
	classes := match.Index(t.Classes)
	for _, m := range members {
		rest, in := strings.CutPrefix(m.Name, dir)
		name, _, deep := strings.Cut(rest, "/")
		class, known := classes[name]
		if in && deep && known {
			out = append(out, Sample{m, first + uint64(len(out)), class, false})
			count[class]++
		}
	}
	for class, n := range count {
		if n == 0 {
			return nil, fmt.Errorf("%s: class folder %s is empty, or has only files with other extensions", t.Files.Path, dir+t.Classes[class])
		}
	}
	return out, nil
}

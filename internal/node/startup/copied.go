package startup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/dlnode/dlnode/dataset"
)

// cachedSplit matches the directories in which package dataset caches the blocks of a split.
var cachedSplit = regexp.MustCompile(`^pack-[0-9a-f]{24}$`)

// removeCopiedData deletes the node's copy of the data of a run that is over. A directory that the caller has chosen is not touched.
func (n *node) removeCopiedData() {
	spec, ok := n.Job.Data.(dataset.Spec)
	if !ok {
		return
	}
	if err := removeCopy(DataEnv(dataset.Env{}, n.Dir, true).KeepDir, spec); err != nil {
		n.Log.Warn("cannot remove the copy of the data", "error", err)
	}
}

// removeCopy deletes the cached blocks in dir, which may also hold files of the user, as with "--dir .". The manifest and dir itself are
// deleted only if nothing else is left: a manifest among other files may be that of the user's own packed dataset.
func removeCopy(dir string, spec dataset.Spec) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	left := len(entries)
	for _, e := range entries {
		if e.IsDir() && cachedSplit.MatchString(e.Name()) {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
			left--
		}
	}
	if left != 1 || !dataset.KeptFromPeers(dir, spec) {
		return nil
	}
	if err := dataset.ForgetPeers(dir); err != nil {
		return err
	}
	return os.Remove(dir)
}

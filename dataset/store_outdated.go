package dataset

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// removeOutdated removes the datasets in a directory that were decoded from other versions of the files, unless they are in use.
func removeOutdated(root string, now source.Versions) error {
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") { // still being written
			continue
		}
		dir := filepath.Join(root, e.Name())
		old, unknown := files.ReadJSON[source.Versions](filepath.Join(dir, decoded.SourcesName))
		if unknown == nil && now.ChangedSince(old) {
			err = errors.Join(err, decoded.RemoveUnused(dir))
		}
	}
	return err
}

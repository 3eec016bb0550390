package checkpoint

import (
	"archive/tar"
	"io"
	"path"
	"time"
)

// WriteTar writes a snapshot as a tar archive with the same files that Save writes. Extracting it into a directory adds the
// checkpoint to the store there. now is the modification time of the files.
func WriteTar(w io.Writer, snap *Snapshot, now time.Time) error {
	t, dir := tar.NewWriter(w), Name(snap.Trajectory, snap.Transition)
	_, err := writeAll(snap, parts(snap), func(p part) (FileSum, error) {
		err := t.WriteHeader(&tar.Header{Name: path.Join(dir, p.name), Size: p.size, Mode: 0o644, ModTime: now.Truncate(time.Second)})
		if err != nil {
			return FileSum{}, err
		}
		return writePart(t, p)
	})
	if err != nil {
		return err
	}
	return t.Close()
}

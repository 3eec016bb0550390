package hub

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// repository is one commit of a model's repository, and its directory in the cache:
//
//	models--OWNER--NAME/
//	    refs/BRANCH            the commit that the branch pointed to when it was last resolved
//	    trees/COMMIT.json      the file list
//	    .no_exist/COMMIT/PATH  a file that Python has looked for, and that the commit lacks
//	    blobs/CHECKSUM         the content of a file
//	    snapshots/COMMIT/PATH  a link to the blob
//	.locks/models--OWNER--NAME/CHECKSUM.lock
type repository struct {
	settings
	env    dataset.Env
	id     string // OWNER/NAME
	dir    string
	commit string
	files  map[string]file // by path; nil if the list is neither cached nor available

	unlisted     error // why it is not
	canDoWithout bool  // the cache can stand in for the answer to the current request
	public       *bool // the result of isPublic; nil until it is known
}

// tree is the file list of a commit, in the format of the cache.
type tree struct {
	Version int             `json:"format_version"`
	Files   map[string]file `json:"files"`
}

// valid reports whether all files have checksums. The Hub hides those of a gated model from users without access.
func (t tree) valid() bool {
	for _, f := range t.Files {
		if !checksumPattern.MatchString(f.checksum()) {
			return false
		}
	}
	return true
}

// file describes a file of a commit. A large file is verified by its SHA-256 hash, and a small file by its Git object ID.
type file struct {
	Size    int64  `json:"size"`
	GitID   string `json:"blob_id"`
	SHA256  string `json:"lfs_sha256,omitempty"`
	LFSSize int64  `json:"lfs_size,omitempty"` // for Python
	XetHash string `json:"xet_hash,omitempty"` // for Python
}

func (f file) checksum() string { return cmp.Or(f.SHA256, f.GitID) }

var (
	commitPattern   = regexp.MustCompile(`^[0-9a-f]{40}$`)
	pinnedName      = regexp.MustCompile(`@[0-9a-f]{40}$`)
	checksumPattern = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
)

func newRepository(id string, s settings, env dataset.Env) *repository {
	return &repository{settings: s, env: env, id: id, dir: filepath.Join(s.cache, "models--"+strings.ReplaceAll(id, "/", "--"))}
}

// snapshot returns the path of a file of the commit.
func (r *repository) snapshot(name string) string {
	return filepath.Join(r.dir, "snapshots", r.commit, name)
}

func (r *repository) lists(name string) bool {
	_, ok := r.files[name]
	return ok
}

// resolve sets the commit. If the Hub is unreachable or refuses, a branch keeps the commit that is recorded in the cache.
func (r *repository) resolve(ctx context.Context, revision string) error {
	r.commit = revision
	if commitPattern.MatchString(revision) {
		return nil
	}
	revision = cmp.Or(revision, "main")
	ref := filepath.Join(r.dir, "refs", revision)
	text, readErr := os.ReadFile(ref)
	cached := strings.TrimSpace(string(text))
	var info struct{ SHA string }
	r.canDoWithout = readErr == nil
	defer func() { r.canDoWithout = false }()
	_, err := r.getJSON(ctx, r.endpoint.JoinPath("api/models", r.id, "revision", url.PathEscape(revision)).String(), &info)
	if err != nil && ctx.Err() == nil && readErr == nil {
		r.env.Log.Info("using the cached model", "model", r.id, "reason", err)
		info.SHA, err = cached, nil
	}
	switch r.commit = info.SHA; {
	case err != nil:
		return err
	case !commitPattern.MatchString(r.commit):
		return fmt.Errorf("revision %s resolves to %q, which is not a commit", revision, r.commit)
	case r.commit != cached:
		r.record(ref, []byte(r.commit))
	}
	return nil
}

// list sets the file list. The list of a commit never changes, so it is requested only once.
func (r *repository) list(ctx context.Context) error {
	path := filepath.Join(r.dir, "trees", r.commit+".json")
	t, err := files.ReadJSON[tree](path)
	if err == nil && t.Version == 1 && t.valid() {
		r.files = t.Files
		return nil
	}
	t = tree{Version: 1, Files: map[string]file{}}
	next := r.endpoint.JoinPath("api/models", r.id, "tree", r.commit).String() + "?recursive=true"
	for pages := 0; next != ""; pages++ {
		if pages == maxPages {
			return fmt.Errorf("the file list has more than %d pages", maxPages)
		}
		var page []struct {
			Type, Path, OID, XetHash string
			Size                     int64
			LFS                      struct {
				OID  string
				Size int64
			}
		}
		if next, err = r.getJSON(ctx, next, &page); err != nil {
			return err
		}
		for _, e := range page {
			if e.Type == "file" {
				t.Files[e.Path] = file{Size: e.Size, GitID: e.OID, SHA256: e.LFS.OID, LFSSize: e.LFS.Size, XetHash: e.XetHash}
			}
		}
	}
	r.files = t.Files
	text, err := json.Marshal(t)
	if err == nil && t.valid() {
		r.record(path, text)
	}
	return err
}

const maxPages = 100 // of 1000 files each

// record stores an answer of the Hub. A failure is only a warning, so that a read-only cache can be used.
func (r *repository) record(path string, text []byte) {
	if err := files.Write(path, bytes.NewReader(text)); err != nil {
		r.env.Log.Warn("cannot write to the Hugging Face cache", "error", err)
	}
}

// fetch adds a file to the snapshot, unless it is there already. The name and the checksum come from the server and become paths.
func (r *repository) fetch(ctx context.Context, name string) error {
	if !fs.ValidPath(name) || !filepath.IsLocal(name) {
		return fmt.Errorf("invalid file name %q in the repository", name)
	}
	f, listed := r.files[name]
	switch info, err := os.Stat(r.snapshot(name)); {
	case err == nil && (!listed || info.Size() == f.Size):
		return nil
	case !listed:
		return errors.Join(fmt.Errorf("%s is missing", name), r.unlisted)
	case !checksumPattern.MatchString(f.checksum()):
		resp, err := r.getFile(ctx, name, 0) // a refusal tells why the checksum is hidden
		if err != nil {
			return err
		}
		return errors.Join(fmt.Errorf("%s has the invalid checksum %q", name, f.checksum()), resp.Body.Close())
	}
	if err := checkSize(name, f.Size); err != nil {
		return err
	}
	if err := r.download(ctx, name, f); err != nil {
		return fmt.Errorf("downloading %s: %w", name, err)
	}
	return nil
}

func hasSize(path string, size int64) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == size
}

// linkTo creates a relative symbolic link to a blob. On a file system without symbolic links, it moves the blob, as Python does.
func linkTo(blob, link string) error {
	target, err := filepath.Rel(filepath.Dir(link), blob)
	if err != nil {
		return err
	}
	if err := files.IgnoreMissing(files.Remove(link)); err != nil {
		return err
	}
	if err := os.Symlink(target, link); err == nil || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return files.Publish(blob, link)
}

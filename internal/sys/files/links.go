package files

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// This file decides whether a symbolic link that leads out of a [Root] may be read. The link may come from someone
// else, who must not get a private file with it. So either the user trusts the target's directory, or the link's text
// has a name that cannot be guessed, such as a hash of the content.

// TrustVariable is the environment variable whose directories the program passes to [Trust].
const TrustVariable = "DLNODE_TRUSTED_DIRS"

// trusted holds the directories of the last call of Trust.
var trusted atomic.Pointer[[]string]

// Trust lets the links of every [Root] lead to the files below some directories, for reading. The setting applies to
// the whole process. A directory need not exist.
func Trust(dirs []string) { trusted.Store(&dirs) }

// An exit is the way by which a name leads out of a root. All paths are absolute.
type exit struct {
	root    string // without links
	spelled string // what the texts of the links in the root say, or "" if it is unknown; it may have further links
	target  string // without links
}

// check returns a [Refusal] unless the target may be read.
func (e exit) check() error {
	const leadsOut = "a symbolic link leads out of the directory, to %s "
	info, err := os.Stat(e.target)
	switch {
	case err != nil:
		return WithoutPath(err)
	case info.IsDir(): // dlnode could write or delete below it
		const remedy = "(if that is intended, replace the link with a copy; " +
			"to use another disk, link to a whole model, run or RUN/checkpoints)"
		return Refusal(fmt.Sprintf(leadsOut+remedy, e.target))
	case e.isBlob(), e.isOwnObject(), e.staysIn(nixStore), e.isTrusted():
		return nil
	}
	const remedy = "(if that is intended, set %s to a directory that contains this file, " +
		"or replace the link with a copy)"
	return Refusal(fmt.Sprintf(leadsOut+remedy, e.target, TrustVariable))
}

// hashedBlob matches the path of a file that is named by the hash of its content, in a directory "blobs" or in a
// subdirectory that is named by the start of the hash.
var hashedBlob = regexp.MustCompile(`/blobs/([0-9a-f]{2}/)?(sha256-)?([0-9a-f]{40}|[0-9a-f]{64})$`)

// isBlob reports whether the target is a blob, as in the cache of the Hugging Face Hub and in Ollama's store. A
// snapshot in the Hub's cache may use any blob of its repository.
func (e exit) isBlob() bool {
	target, root := filepath.ToSlash(e.target), filepath.ToSlash(e.root)
	repository, found := strings.CutSuffix(filepath.ToSlash(filepath.Dir(e.target)), "/blobs")
	return hashedBlob.MatchString(target) || found && strings.HasPrefix(root, repository+"/snapshots/")
}

// object matches the path of a file in the store of git-annex or DVC. Its groups are the repository that has the store,
// and the submodule to which the store belongs, if any.
var object = regexp.MustCompile(`^(.*)/(?:` +
	`\.git(/modules/.+)?/annex/objects/(?:[^/]+/){2,3}[^/]+|` +
	`\.dvc/cache/(?:files/md5/)?[0-9a-f]{2}/[0-9a-f]{30})$`)

// unguessable matches the name of an object that has a hash, or a size and a modification time in git-annex's backend
// WORM. It does not match a key that git-annex has made from a URL.
var unguessable = regexp.MustCompile(`^(?:[0-9a-f]{30}$|[A-Z0-9_]+(?:-\w+)*--[0-9a-f]{32}|WORM-s\d+-m\d+--)`)

// isOwnObject reports whether a link names an object of a git-annex or DVC repository that contains the root.
//
// The repository follows from the resolved target, so a foreign .git or .dvc cannot stand for another one. The link
// itself must have the object's name. Otherwise it could reach any object through the link in the work tree.
func (e exit) isOwnObject() bool {
	name := filepath.Base(e.target)
	parts := object.FindStringSubmatch(filepath.ToSlash(e.target))
	if parts == nil || name != filepath.Base(e.spelled) || !unguessable.MatchString(name) {
		return false
	}
	workTree := parts[1] + strings.ReplaceAll(parts[2], "/modules/", "/")
	return strings.HasPrefix(filepath.ToSlash(e.root)+"/", workTree+"/")
}

// nixStore holds Nix's packages. Every user can read it, and each name in it begins with a hash.
const nixStore = "/nix/store"

// staysIn reports whether a link names a path in a store, from which no further link leaves the store. It rejects a way
// through the user's own links into the store, such as those in a home directory.
func (e exit) staysIn(store string) bool {
	if !isBelow(store, e.spelled) || !isBelow(store, e.target) {
		return false
	}
	end, err := spell(store, e.spelled)
	return err == nil && end == e.target
}

// isTrusted reports whether the target is below a directory that was passed to Trust.
func (e exit) isTrusted() bool {
	dirs := trusted.Load()
	return dirs != nil && slices.ContainsFunc(*dirs, func(dir string) bool {
		dir, err := Resolve(dir)
		return err == nil && isBelow(dir, e.target) // a directory that cannot be reached does not contain the target
	})
}

// IsStoredObject reports whether a path leads to a file that git-annex, DVC or Nix manages. Such a file must not
// change, even if the user has named a link to it as an output.
func IsStoredObject(path string) bool {
	target, err := Resolve(path)
	return err == nil && (object.MatchString(filepath.ToSlash(target)) || isBelow(nixStore, target))
}

// spell replaces the links below dir in a path by their texts, until the path has no such link or leaves dir. It reads
// nothing outside of dir, which must be resolved.
func spell(dir, path string) (string, error) {
	const maxLinks = 255
	for range maxLinks {
		link := firstLink(dir, path)
		if link == "" {
			return path, nil
		}
		text, err := os.Readlink(link)
		if err != nil {
			return "", WithoutPath(err)
		}
		if !filepath.IsAbs(text) {
			text = filepath.Join(filepath.Dir(link), text)
		}
		path = filepath.Join(text, path[len(link):])
	}
	return "", Refusal("too many symbolic links (replace the link with a copy)")
}

// firstLink returns the shortest prefix of a clean path that is a link below dir, or "".
func firstLink(dir, path string) (link string) {
	for ; isBelow(dir, path); path = filepath.Dir(path) {
		if IsLink(path) {
			link = path
		}
	}
	return link
}

// isBelow reports whether the text of a path names something in dir or in its subdirectories.
func isBelow(dir, path string) bool {
	below, err := filepath.Rel(dir, path)
	return err == nil && below != "." && filepath.IsLocal(below)
}

package hub

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Ollama's store is only read:
//
//	manifests-v2/HOST/NAMESPACE/NAME/TAG   a link to the blob with a model's manifest, or a copy of that blob
//	manifests/HOST/NAMESPACE/NAME/TAG      the manifest in the older layout
//	blobs/sha256-DIGEST                    a manifest, or a layer such as a GGUF file
//
// Newer versions also write some manifests in the older layout, for downgrades. Those count only if the newer layout
// lacks the name.
var ollamaLayouts = []string{"manifests-v2", "manifests"}

const (
	ollamaPrefix    = "ollama:"
	ollamaNamespace = "library"
)

var (
	ollamaName   = regexp.MustCompile(`^(?:(?:(\w[\w.:-]*)/)?(\w[\w.-]*)/)?(\w[\w.-]*)(?::(\w[\w.-]*))?$`)
	ollamaDigest = regexp.MustCompile(`^sha256[:-]([0-9a-f]{64})$`)
	ollamaID     = regexp.MustCompile(`^(?:sha256[:-])?([0-9a-f]{12,64})$`) // begins the digest of a manifest

	// ollamaHosts are the names of the public registry, which mean the same.
	ollamaHosts = []string{"ollama.com", "registry.ollama.ai"}
	// ollamaShadow matches the names that only keep converted files from being deleted after a downgrade.
	ollamaShadow = regexp.MustCompile(`^llamacpp:[0-9a-f]{64}$`)
)

// IsOllama reports whether s names a model in the local store of Ollama: ollama:NAME[:TAG].
func IsOllama(s string) bool { return strings.HasPrefix(s, ollamaPrefix) }

// FindOllama returns the store and the manifest of a model for which [IsOllama] is true. The error wraps
// fs.ErrPermission if the model may be in a store that this user cannot read, and fs.ErrNotExist if no store has it.
func FindOllama(name string) (store, manifest string, err error) {
	return findOllama(ollamaStores(), strings.TrimPrefix(name, ollamaPrefix))
}

func findOllama(stores []string, name string) (store, manifest string, err error) {
	m := ollamaName.FindStringSubmatch(name)
	if m == nil {
		return "", "", errors.New("expected ollama:NAME[:TAG], with a name as 'ollama list' shows it")
	}
	wanted := shortName(m[1], m[2], m[3], m[4])
	var others []string
	var unreadable error
	for _, store := range stores {
		if manifest := manifestWithID(store, name); manifest != "" {
			return store, manifest, nil
		}
		stored, err := listOllama(store)
		for _, s := range stored {
			if strings.EqualFold(s.name, wanted) || s.hasID(name) { // as Ollama compares names
				return store, s.manifest, nil
			}
			if !ollamaShadow.MatchString(s.name) && !slices.Contains(others, s.name) {
				others = append(others, s.name)
			}
		}
		unreadable = cmp.Or(unreadable, err)
	}
	if unreadable != nil {
		return "", "", errUnreadableStore(unreadable)
	}
	content := "it has " + cmp.Or(field.FirstFew(others), "none")
	if !slices.ContainsFunc(stores, isOllamaStore) {
		content = "there is no store, which would have a folder " + strings.Join(ollamaLayouts, " or ")
	}
	return "", "", notInStore(fmt.Sprintf(
		"Ollama has no such model in %s; %s ('%v' downloads a model, and OLLAMA_MODELS selects another store)",
		strings.Join(stores, " or "), content, pull(name)))
}

// isOllamaStore reports whether a directory has manifests in any layout.
func isOllamaStore(dir string) bool {
	return slices.ContainsFunc(ollamaLayouts, func(layout string) bool {
		return files.Exists(filepath.Join(dir, layout))
	})
}

// shortName returns a name as 'ollama list' shows it. Empty parts have their defaults.
func shortName(host, namespace, model, tag string) string {
	name := model + ":" + cmp.Or(tag, "latest")
	namespace = cmp.Or(namespace, ollamaNamespace)
	switch {
	case host != "" && !slices.Contains(ollamaHosts, strings.ToLower(host)):
		return path.Join(host, namespace, name)
	case !strings.EqualFold(namespace, ollamaNamespace):
		return path.Join(namespace, name)
	}
	return name
}

// manifestWithID returns the only blob whose digest begins with the ID that 'ollama list' shows, or "".
func manifestWithID(store, name string) string {
	id := ollamaID.FindStringSubmatch(name)
	if id == nil {
		return ""
	}
	blobs, _ := fs.Glob(os.DirFS(store), "blobs/sha256-"+id[1]+"*") // the pattern is valid
	if len(blobs) != 1 {
		return ""
	}
	return filepath.Join(store, blobs[0])
}

// A storedName is a name in a store, and the path of its manifest.
type storedName struct{ name, manifest string }

// hasID reports whether name is the ID that 'ollama list' shows. In the older layout, a manifest is no blob.
func (s storedName) hasID(name string) bool {
	id := ollamaID.FindStringSubmatch(name)
	if id == nil {
		return false
	}
	text, err := files.ReadFile(s.manifest, maxManifest) // Ollama lists no ID for a manifest that it cannot read
	return err == nil && strings.HasPrefix(fmt.Sprintf("%x", sha256.Sum256(text)), id[1])
}

// listOllama returns the names in a store, those of the newer layout first. With an error, it returns those that it
// could read. A store that does not exist is empty.
func listOllama(store string) (all []storedName, failure error) {
	var walk func(dir string, parts []string)
	walk = func(dir string, parts []string) {
		entries, err := os.ReadDir(dir)
		failure = cmp.Or(failure, files.IgnoreMissing(err))
		for _, entry := range entries {
			child := filepath.Join(dir, entry.Name())
			info, err := os.Stat(child) // Ollama also skips a link whose target is gone
			failure = cmp.Or(failure, files.IgnoreMissing(err))
			switch isTag := len(parts) == 3; {
			case err != nil, strings.HasPrefix(entry.Name(), "."):
			case info.IsDir() && !isTag:
				walk(child, append(slices.Clip(parts), entry.Name()))
			case !info.IsDir() && isTag:
				host := strings.NewReplacer("%3A", ":", "%3a", ":").Replace(parts[0])
				all = append(all, storedName{shortName(host, parts[1], parts[2], entry.Name()), child})
			}
		}
	}
	for _, layout := range ollamaLayouts {
		walk(filepath.Join(store, layout), nil)
	}
	return all, failure
}

// blobOf returns the path of the blob with a digest.
func blobOf(store, digest string) (string, error) {
	hex := ollamaDigest.FindStringSubmatch(strings.ToLower(digest))
	if hex == nil {
		return "", fmt.Errorf("its manifest has the invalid digest %.100q", digest)
	}
	return filepath.Join(store, "blobs", "sha256-"+hex[1]), nil
}

// errUnreadableStore adds to the error about a file of a store how to get access.
func errUnreadableStore(err error) error {
	err = fmt.Errorf("cannot read Ollama's store: %w", err)
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	name := "USER"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	return fmt.Errorf("%w\n%s", err, advice.To(
		"Give this user access. For Ollama's service on Linux, join its group, and then log out and in again",
		advice.Program("sudo", "usermod", "-a", "-G", "ollama", name)))
}

// pull returns the command that downloads a model.
func pull(name string) advice.Command { return advice.Program("ollama", "pull", name) }

// notInStore is an error that counts as fs.ErrNotExist.
type notInStore string

func (e notInStore) Error() string { return string(e) }
func (e notInStore) Unwrap() error { return fs.ErrNotExist }

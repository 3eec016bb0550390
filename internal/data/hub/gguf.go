package hub

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/gguf"
)

// VisionDoubt is the warning for a GGUF model that also reads images.
const VisionDoubt = "the vision part of the model is not used, and an export lacks it"

// HasGGUFName reports whether a name ends in .gguf.
func HasGGUFName(name string) bool { return strings.EqualFold(path.Ext(name), ".gguf") }

// NamesGGUF reports whether the name of a model shows that it is a GGUF file.
func NamesGGUF(name string) bool {
	return HasGGUFName(name) || IsOllama(name) || quantizedName.MatchString(name)
}

// Meant returns advice if an invalid model name was probably meant as a GGUF model, and otherwise "". A path is
// relative to dir.
func Meant(name, dir string) string {
	file := name
	if !filepath.IsAbs(file) {
		file = filepath.Join(dir, file)
	}
	switch {
	case strings.HasSuffix(strings.ToLower(name), "modelfile") && exists(file):
		return "a Modelfile is not read: specify the GGUF file of its FROM line, or ollama:NAME"
	case gguf.IsFile(file + ".gguf"):
		return "did you mean " + name + ".gguf?"
	}
	inStore := strings.TrimPrefix(name, "ollama/")
	if _, _, err := FindOllama(inStore); err == nil {
		return "did you mean " + ollamaPrefix + inStore + "?"
	}
	return ""
}

// quantizedName matches OWNER/NAME:TYPE with an optional revision.
var quantizedName = regexp.MustCompile(`^(?:(?:hf|huggingface)\.co/)?(\w[\w.-]*/\w[\w.-]*):(\w[\w.-]*)(@.*)?$`)

// cutType splits OWNER/NAME:TYPE into the name on the Hub and the type of its GGUF file, which may be empty.
func cutType(name string) (_, fileType string) {
	if m := quantizedName.FindStringSubmatch(name); m != nil {
		return m[1] + m[3], m[2]
	}
	return name, ""
}

// modelsAmong returns the file names that are language models, and only the first part of a split model.
func modelsAmong(names []string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool {
		return !HasGGUFName(name) || gguf.Parts(name)[0] != name || strings.Contains(strings.ToLower(path.Base(name)), "mmproj")
	})
}

// typeEnd matches what follows the type in the name of a file.
const typeEnd = `(-\d{5}-of-\d{5})?\.gguf$`

// errChooseGGUF is the error for a repository that has only GGUF files.
func (r *repository) errChooseGGUF(names []string) error {
	return fmt.Errorf("the repository has GGUF files: choose one by the type in its name, as in %s:Q4_K_M (it has %s)", r.id, field.FirstFew(names))
}

// openGGUF selects the commit of a revision, and downloads the GGUF file whose name ends with a type. It returns the
// file's path.
func (r *repository) openGGUF(ctx context.Context, revision, fileType string) (string, error) {
	if err := r.resolve(ctx, revision); err != nil {
		return "", err
	}
	r.unlisted = r.list(ctx)
	names := slices.Collect(maps.Keys(r.files))
	if r.unlisted != nil && ctx.Err() == nil { // another program may have cached the file
		names, _ = fs.Glob(os.DirFS(r.snapshot("")), "*.gguf") // the pattern is valid
	}
	names = modelsAmong(names)
	pattern := regexp.MustCompile(`(?i)(^|[-._/])` + regexp.QuoteMeta(fileType) + typeEnd)
	matches := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !pattern.MatchString(name) })
	switch {
	case len(matches) > 1:
		return "", fmt.Errorf("several files have the type %s (after the colon, give more of the name of one): %s", fileType, field.FirstFew(matches))
	case len(matches) == 1:
	case r.unlisted != nil:
		return "", r.unlisted
	case len(names) == 0:
		return "", fmt.Errorf("the repository has no GGUF files (remove :%s)", fileType)
	default:
		return "", fmt.Errorf("no file has the type %s: the repository has %s", fileType, strings.Join(names, ", "))
	}
	for _, part := range gguf.Parts(matches[0]) {
		if err := r.fetch(ctx, part); err != nil {
			return "", err
		}
	}
	return r.snapshot(filepath.FromSlash(matches[0])), nil
}

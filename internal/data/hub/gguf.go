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

// quantizedName matches OWNER/NAME:TYPE with an optional revision. The type may also be the path of a file.
var quantizedName = regexp.MustCompile(`^(?:(?:hf|huggingface)\.co/)?(\w[\w.-]*/\w[\w.-]*):(\w[\w./+-]*)(@.*)?$`)

// cutType splits OWNER/NAME:TYPE into the name on the Hub and the type of its GGUF file, which may be empty.
func cutType(name string) (_, fileType string) {
	if m := quantizedName.FindStringSubmatch(name); m != nil {
		return m[1] + m[3], m[2]
	}
	return name, ""
}

// companionName matches the GGUF files that accompany a model: its vision part, an importance matrix, and drafts for speculative decoding.
var companionName = regexp.MustCompile(`(?i:mmproj)|imatrix|(mtp|dflash|eagle3|dspark)-`)

func isProjector(name string) bool { return strings.Contains(strings.ToLower(name), "mmproj") }

// modelsAmong returns the file names that are language models, and only the first part of a split model. If all are named like
// companions, as in NAME-imatrix-Q4_K_M.gguf, it omits only the vision parts.
func modelsAmong(names []string) []string {
	all := slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return !HasGGUFName(name) || gguf.Parts(name)[0] != name })
	if models := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return companionName.MatchString(path.Base(name)) }); len(models) > 0 {
		return models
	}
	return slices.DeleteFunc(all, isProjector)
}

// chooseGGUF returns the file that a type selects among all names of a repository, or "". The type may be a whole name, with or without
// its folder and its extension. Otherwise it selects the first model that has it as a part of its name, as in llama.cpp.
func chooseGGUF(names []string, fileType string) string {
	all, models := slices.Sorted(slices.Values(names)), modelsAmong(names)
	others := slices.DeleteFunc(slices.Clone(all), isProjector)
	for _, try := range []struct {
		names         []string
		before, after string
	}{
		{all, `^`, `(\.gguf)?$`},
		{all, `/`, `(\.gguf)?$`},
		{models, `(^|[-./])`, `[-.]`},
		{others, `[-._/]`, `(-\d{5}-of-\d{5})?\.gguf$`}, // llama.cpp would find no file
	} {
		pattern := regexp.MustCompile(`(?i)` + try.before + regexp.QuoteMeta(fileType) + try.after)
		if i := slices.IndexFunc(try.names, func(name string) bool { return HasGGUFName(name) && pattern.MatchString(name) }); i >= 0 {
			return gguf.Parts(try.names[i])[0]
		}
	}
	return ""
}

// errChooseGGUF is the error for a repository that has only GGUF files.
func (r *repository) errChooseGGUF(names []string) error {
	return fmt.Errorf("the repository has GGUF files: choose one by the type in its name, as in %s:Q4_K_M (it has %s)", r.id, field.FirstFew(names))
}

// openGGUF selects the commit of a revision, and returns the name of its GGUF file of a type.
func (r *repository) openGGUF(ctx context.Context, revision, fileType string) (string, error) {
	if err := r.resolve(ctx, revision); err != nil {
		return "", err
	}
	r.unlisted = r.list(ctx)
	names := slices.Collect(maps.Keys(r.files))
	if r.unlisted != nil && ctx.Err() == nil { // another program may have cached the file
		names, _ = fs.Glob(os.DirFS(r.snapshot("")), "*.gguf") // the pattern is valid
	}
	switch name, models := chooseGGUF(names, fileType), modelsAmong(names); {
	case name != "":
		return name, nil
	case r.unlisted != nil:
		return "", r.unlisted
	case len(models) == 0:
		return "", fmt.Errorf("the repository has no GGUF files of models (remove :%s)", fileType)
	default:
		return "", fmt.Errorf("no file has the type %s: the repository has %s", fileType, strings.Join(models, ", "))
	}
}

// fetchGGUF downloads all parts of the model's GGUF file, if it is on the Hub.
func (m *Model) fetchGGUF(ctx context.Context) error {
	if m.repo == nil {
		return nil
	}
	for _, part := range gguf.Parts(m.ggufName) {
		if err := m.repo.fetch(ctx, part); err != nil {
			return fmt.Errorf("model %s: %w", m.Name, err)
		}
	}
	return nil
}

package arch

import (
	"go/token"
	"slices"
	"strings"
	"testing"
)

// unconfined lists, by package, the functions that open a file through any symbolic link. Those of package os also have
// no limit, and block on a named pipe.
var unconfined = map[string][]string{
	"os": strings.Fields("Create Open OpenFile OpenInRoot OpenRoot ReadFile Truncate WriteFile"),

	"io/ioutil":                    {"ReadFile", "WriteFile"},
	module + "/internal/sys/files": {"Open", "OpenRegular", "ReadFile", "ReadRegular"},
}

// outsideRuns lists the files and directories that may use all of them, because they open nothing inside a run or a
// model. All other code uses files.Root, or a function that is built on it, such as files.OpenStored.
var outsideRuns = strings.Fields(`
	internal/sys/ ` + // the mechanism itself, and the files of the operating system

	// Data, whose links are the user's, and its cache.
	`internal/data/archive/ internal/data/table/ dataset/store_cache.go internal/engine/samples/reader.go
	internal/data/arrays/ internal/data/digits/ internal/data/download/ internal/data/guess/ internal/data/parts/
	internal/data/compressed/ internal/data/source/ ` +

	// Outputs that the user names, the user's configuration, and directories that only dlnode creates.
	`cmd/dlnode/output_files.go cmd/dlnode/cmd_bench.go cmd/dlnode/cmd_demo.go cmd/dlnode/cmd_manual.go
	cmd/dlnode/internal/bench/ internal/launch/access/secrets.go internal/net/mutualtls/files.go
	internal/data/hub/settings.go internal/data/hub/repository.go internal/data/hub/ollama*.go internal/net/secret/
	internal/launch/builds/ internal/launch/dispatch/manifests.go internal/launch/host/dir.go
	internal/launch/host/keep_report.go internal/node/swarm/cache.go cmd/dlnode/internal/frames/jobs.go ` +

	// Generators.
	`internal/compute/kernel/gen/ cmd/internal/build/ deploy/k8s/check/`)

// namedByTheUser lists the files that may use the functions of package files, because they also open a path that the
// user or the data has named.
var namedByTheUser = strings.Fields(`
	cmd/dlnode/cmd_embed.go cmd/dlnode/cmd_generate.go cmd/dlnode/cmd_service.go cmd/dlnode/cmd_tune.go
	cmd/dlnode/cmd_job_probe.go
	job/parse.go tune/search/search.go internal/draft/ internal/rundir/started.go
	internal/launch/runner/shared_dir.go internal/launch/dispatch/hostfile.go
	internal/data/pack/ dataset/store_reader.go dataset/record_keys.go internal/data/tokenizer/file.go internal/data/imagefile/
	internal/interop/onnx/import.go internal/interop/weights/weights.go internal/format/gguf/reader.go
	internal/engine/task/weights.go internal/data/hub/digest.go`)

// openProblems finds the calls by which a file could follow a link out of a run or a model.
func openProblems(s source) (bad []string) {
	if !isProduct(s) || matchAny(outsideRuns, s.path) {
		return nil
	}
	for pkg, names := range unconfined {
		if within(pkg, module) && matchAny(namedByTheUser, s.path) {
			continue
		}
		s.uses(pkg, func(pos token.Pos, name string) {
			if slices.Contains(names, name) {
				const text = "%s.%s follows any link: use files.OpenStored or files.Root in a run or a model, " +
					"or list this file in files_test.go"
				bad = append(bad, s.at(pos, text, s.local(pkg), name))
			}
		})
	}
	return bad
}

func TestFilesOfRunsAndModelsAreOpenedBeneathTheirRoot(t *testing.T) {
	for _, s := range sources(t) {
		report(t, openProblems(s))
	}
}

func TestTheRuleForOpeningFilesFindsViolations(t *testing.T) {
	const text = `package p
import ("os"; "` + module + `/internal/sys/files")
func f() { os.ReadFile("a"); files.ReadFile("a", 1); files.ReadStored("a", 1); os.Stat("a") }`
	for path, want := range map[string]int{"checkpoint/a.go": 2, "job/parse.go": 1, "internal/data/table/a.go": 0} {
		s, err := parse(path, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := openProblems(s); len(got) != want {
			t.Errorf("%s: got %q, want %d problems", path, got, want)
		}
	}
}

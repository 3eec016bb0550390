package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/job"
)

// A job that train has written ends with two comments, which later commands read:
//
//	# Written with: epochs=10 learning-rate=0.001 batch-size=4
//	# Written by: dlnode train chats.jsonl --from ./base
//
// The first tells which settings the user has edited since; earlier releases did not write it. The second tells whose job it is.
const (
	writtenWith = "# Written with: "
	writtenBy   = "# Written by: "
)

// comment returns the rest of the line that starts with a prefix, or "".
func comment(text, prefix string) string {
	_, rest, _ := strings.Cut("\n"+text, "\n"+prefix)
	rest, _, _ = strings.Cut(rest, "\n")
	return escape.Line(strings.TrimSuffix(rest, "\r")) // earlier releases escaped nothing
}

// A Command holds the parts of a dlnode train command line that determine its job.
type Command struct {
	Data     string // "" if the command names a job file
	JobFile  string // the job file, or --output; if "", the file is named after the data
	Dir      string // --dir
	From     string
	Prompt   string
	Flags    []string // the flags that identify the job, in a fixed order
	Settings Settings
	RunFlags []string // the other flags that were given, each as --NAME=VALUE

	Loader run.Loader
	Say    func(text string) // receives messages about changes to the job file
}

// A File is the job file that a Command trains.
type File struct {
	Command
	Job *job.Job

	text   string
	before string // the text before the command changed its settings; "" if it has not
}

// A Writer returns the text of a new job. The arguments are as in a [Request].
type Writer func(name, file, override string) (string, error)

// IsJobFile reports whether a path is that of a job file, and not of data.
func IsJobFile(path string) bool {
	ext := filepath.Ext(path)
	return ext == ".yaml" || ext == ".yml"
}

// portableData returns the path of the data in the same form on every system.
func (c Command) portableData() string {
	if urls.IsBucket(c.Data) {
		return strings.TrimRight(c.Data, "/")
	}
	return filepath.ToSlash(filepath.Clean(c.Data))
}

// stored returns a command that a job file holds as text, as author writes it.
func stored(command string) advice.Command { return advice.Command{}.With(shell.Split(command)...) }

// author returns the command line that writes the job for the data. Its text is the same on every system.
func (c Command) author() string {
	return advice.Dlnode("train", c.portableData()).With(c.Flags...).For(shell.POSIX)
}

// signature returns the author as the job's last comment has it.
func (c Command) signature() string { return escape.Line(c.author()) }

// fieldFlags returns the flags that only set a field of the job, and that a later command may omit.
func (c Command) fieldFlags() []string {
	if c.Prompt == "" {
		return c.Settings.Args()
	}
	return append(c.Settings.Args(), "--prompt", c.Prompt)
}

// Places returns the job file and the default run directory. Both are the same before and after the job is written.
func (c Command) Places() (file string, dir rundir.Dir) {
	file = c.path()
	if j, err := job.Load(file); err == nil {
		return file, runDirOf(j, file)
	}
	if !files.Exists(c.Data) && slices.ContainsFunc(examples.All(), func(e examples.Example) bool { return e.Name == c.Data }) {
		return file, rundir.ForJob(c.Data) // an example keeps its name
	}
	return file, rundir.ForJob(rundir.Name(cmp.Or(c.JobFile, c.Data)))
}

func (c Command) path() string {
	if c.JobFile != "" {
		return c.JobFile
	}
	file, former := rundir.Name(c.Data)+".yaml", rundir.FormerName(c.Data)+".yaml"
	text, err := files.ReadFile(former, files.MaxText)
	if err == nil && comment(string(text), writtenBy) == c.signature() && !files.Exists(file) {
		return former
	}
	return file
}

// runDirOf returns the default run directory of a job, which is named after the job or else after its file.
func runDirOf(j *job.Job, file string) rundir.Dir {
	if slices.Contains(j.Given(), "name") {
		return rundir.ForJob(j.Name)
	}
	return rundir.ForJobFile(file)
}

// Open returns the job of the command, with its JobFile and Dir set. For data, it writes the job, unless an earlier
// command with the same data and flags has written it. It changes the settings of that job only if mayEdit returns
// true.
func (c Command) Open(ctx context.Context, write Writer, mayEdit func() bool) (f *File, err error) {
	f = &File{Command: c}
	if c.Data != "" {
		if err := f.writeJob(ctx, write, mayEdit); err != nil {
			return nil, err
		}
	}
	if f.Job, err = f.Loader.LoadJob(f.JobFile); err != nil {
		return nil, err
	}
	text, err := files.ReadFile(f.JobFile, files.MaxText)
	if err != nil {
		return nil, err
	}
	f.text, f.Dir = string(text), cmp.Or(f.Dir, string(runDirOf(f.Job, f.JobFile)))
	f.Prompt = trait.Of(f.Job.Data).Prompt // a successor to the job may not be able to infer it
	return f, nil
}

// checkOutput checks the name of the file that the command writes.
func (c Command) checkOutput() error {
	if c.JobFile != "" && !IsJobFile(c.JobFile) {
		return run.Invalid("--output: %q is not allowed (want a file name that ends in .yaml)", c.JobFile)
	}
	return nil
}

// override returns Request.Override for a job file.
func (c Command) override(file string) string {
	write := advice.Dlnode("init", c.Data).With(c.Flags...).With(c.fieldFlags()...).Flag("output", file)
	return advice.To("To train on the rest", write, advice.Dlnode("train", file))
}

func (f *File) writeJob(ctx context.Context, write Writer, mayEdit func() bool) error {
	if err := f.checkOutput(); err != nil {
		return err
	}
	name := rundir.Name(cmp.Or(f.JobFile, f.Data))
	f.JobFile = f.path()
	if existing, err := files.ReadFile(f.JobFile, files.MaxText); err == nil {
		return f.reuseJob(ctx, string(existing), mayEdit)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := write(name, f.JobFile, f.override(f.JobFile))
	if err != nil {
		return err
	}
	var written []string
	for _, name := range SettingNames {
		if value := Setting(text, name); value != "" {
			written = append(written, name+"="+value)
		}
	}
	text += "\n" + writtenWith + strings.Join(written, " ") + "\n" + writtenBy + f.signature() + "\n"
	err = files.Create(f.JobFile, []byte(text))
	existing, readErr := files.ReadFile(f.JobFile, files.MaxText)
	if errors.Is(err, fs.ErrExist) && readErr == nil { // another process was faster
		return f.reuseJob(ctx, string(existing), mayEdit)
	} else if err != nil {
		return err
	}
	f.Say(fmt.Sprintf("wrote %s, which you can edit", f.JobFile))
	return nil
}

// fromFlag matches --from in a command that author has written.
var fromFlag = regexp.MustCompile(` --from ('[^']*'|\\'|[^ '])+`)

// reuseJob checks that an existing job is the one for this command, and writes the settings into it that the command changes.
func (f *File) reuseJob(ctx context.Context, text string, mayEdit func() bool) error {
	by := comment(text, writtenBy)
	if fromFlag.ReplaceAllString(by, "") != fromFlag.ReplaceAllString(f.signature(), "") {
		return f.otherJob("already exists, and was not written for this data with these flags")
	}
	j, err := f.Loader.LoadJob(f.JobFile)
	if err != nil {
		return err
	}
	if f.Prompt != "" && f.Prompt != trait.Of(j.Data).Prompt {
		return f.otherJob("does not have the prompt " + f.Prompt)
	}
	changed, updated, err := f.changedSettings(text)
	if err != nil {
		return err
	}
	if by != f.signature() {
		if f.matchBase(ctx, j, f.From) != locate.Same {
			return f.otherJob("was written for a different base: " + cmp.Or(Setting(text, Base), "none"))
		}
		changed[Base] = filepath.ToSlash(f.From)
		updated = strings.Replace(updated, writtenBy+by, writtenBy+f.signature(), 1)
	}
	if updated, err = changed.Apply(updated); err != nil {
		return &run.ConfigError{Err: err}
	}
	if err := f.checkNewTables(j); err != nil {
		return err
	}
	f.warnOfOtherOptimizer(j, changed)
	if updated == text {
		f.Say(fmt.Sprintf("using %s, which this command wrote earlier", f.JobFile))
		return nil
	}
	if !mayEdit() {
		return f.otherJob("is the job of another node, with different settings; give each job its own --output")
	}
	f.Say(fmt.Sprintf("using %s, changed to %s", f.JobFile, advice.Command{}.With(changed.Args()...)))
	if changed[Base] == "" { // the job needs the new place of its base in any case
		f.before = text
	}
	return rewriteJob(f.JobFile, text, updated)
}

// Restore undoes the change of the settings, so that the earlier command still resumes its run.
func (f *File) Restore() error {
	if f.before == "" {
		return nil
	}
	f.Say("restoring " + f.JobFile)
	return rewriteJob(f.JobFile, f.text, f.before)
}

// rewriteJob replaces the text of a job file atomically, unless the user has edited the file since it had the text old.
func rewriteJob(path, old, text string) error {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(target)
	if err != nil {
		return err
	}
	if now, err := files.ReadFile(target, files.MaxText); err != nil || string(now) != old {
		return cmp.Or(err, fmt.Errorf("%s was edited meanwhile, and is left as it is", path))
	}
	if files.IsStoredObject(path) {
		return files.Replace(path, []byte(text))
	}
	return files.ReplaceAs(target, []byte(text), info.Mode().Perm(), -1)
}

// checkNewTables returns an error if a job names the only table of a folder, which has several now.
func (f *File) checkNewTables(j *job.Job) error {
	spec, _ := j.Data.(dataset.Spec)
	data := dataset.Describe(spec)
	folder := filepath.Clean(f.Data)
	inFolder := data.Table && data.Path != folder && filepath.Dir(data.Path) == folder
	if inFolder && source.TableIn(folder) == "." {
		return f.otherJob(fmt.Sprintf("reads only %s, but %s has more files now", data.Path, folder))
	}
	return nil
}

// changedSettings returns the settings of the command that have to be written into a job, and the job with a comment that records them.
// A value that the user has edited always stays.
func (f *File) changedSettings(text string) (changed Settings, recorded string, err error) {
	changed = Settings{}
	record := comment(text, writtenWith)
	entries := strings.Fields(record)
	for _, name := range SettingNames {
		i := slices.IndexFunc(entries, func(e string) bool { return strings.HasPrefix(e, name+"=") })
		given, current, written := f.Settings[name], Setting(text, name), ""
		if i >= 0 {
			written = entries[i][len(name)+1:]
		}
		switch {
		case given == "" || sameNumber(given, current):
		case sameNumber(given, written):
			f.warnf("--%s %s has no effect, because you have edited that value in %s", name, given, f.JobFile)
		case sameNumber(current, written):
			changed[name], entries[i] = given, name+"="+given
		case current == "":
			changed[name] = given // Apply rejects it
		default:
			return nil, "", f.otherJob(fmt.Sprintf("has the value %s for --%s, which may be your edit; to change it to %s, edit the file", current, name, given))
		}
	}
	return changed, strings.Replace(text, writtenWith+record, writtenWith+strings.Join(entries, " "), 1), nil
}

func sameNumber(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return errA == nil && errB == nil && x == y
}

func (f *File) warnf(format string, args ...any) {
	f.Loader.Notify("warning: " + fmt.Sprintf(format, args...))
}

// otherJob returns the error for an existing job file that the command may not change.
func (f *File) otherJob(problem string) error {
	return run.Invalid("%s %s\nTo train that job:\n  %s\nTo write and train a new job:\n  %s", f.JobFile, problem,
		advice.Dlnode("train").With(f.RunFlags...).Arg(f.JobFile), f.newJobCommand(f.author()))
}

// matchBase compares a model with the base of the run that a job would resume.
func (f *File) matchBase(ctx context.Context, j *job.Job, model string) locate.Match {
	dir, _ := run.CheckpointDir(j, cmp.Or(f.Dir, string(runDirOf(j, f.JobFile))))
	newest, _ := run.NewestRun(dir)
	if newest == nil || model == "" {
		return locate.Other
	}
	match, _ := locate.MatchBase(ctx, model, newest.Job, f.Loader.Env)
	return match
}

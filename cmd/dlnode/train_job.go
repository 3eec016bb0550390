package main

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
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/locate"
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
	return strings.TrimSuffix(rest, "\r")
}

// author returns the command that the job for cmd.data is written by. It is the same on every system.
func (cmd *trainCommand) author() string {
	return shell.POSIX.Join(slices.Concat([]string{"dlnode", "train", filepath.ToSlash(filepath.Clean(cmd.data))}, cmd.init.flags()))
}

// jobPath returns the job file for cmd.data.
func (cmd *trainCommand) jobPath() string {
	file, former := rundir.Name(cmd.data)+".yaml", rundir.FormerName(cmd.data)+".yaml"
	if text, err := os.ReadFile(former); err == nil && comment(string(text), writtenBy) == cmd.author() && !files.Exists(file) {
		file = former
	}
	return cmp.Or(cmd.init.output, file)
}

// writeJob writes the job for cmd.data, unless an earlier command with the same data and flags has written it.
func (cmd *trainCommand) writeJob(ctx context.Context) error {
	in := &cmd.init
	if in.output != "" && !isJobFile(in.output) {
		return usage("--output: %q is not allowed (want a file name that ends in .yaml)", in.output)
	}
	in.name = rundir.Name(cmp.Or(in.output, cmd.data))
	in.output = cmd.jobPath()
	if existing, err := os.ReadFile(in.output); err == nil {
		return cmd.reuseJob(ctx, string(existing))
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	in.override = shellText(slices.Concat([]string{"dlnode", "init", cmd.data}, in.flags(), in.fieldFlags(), []string{"--output", in.output})) +
		"\n  " + shellText([]string{"dlnode", "train", in.output})
	var read dataset.Dataset // the run logs its notes, so they are printed here only if there is no run
	in.opened = func(train dataset.Dataset) { read = train }
	text, err := in.job(ctx, cmd.data)
	if ctx.Err() != nil {
		return errInterrupted
	} else if err != nil {
		if read != nil {
			printReading(cmd.stdout, read)
		}
		return err
	}
	var written []string
	for _, name := range settingFlags {
		if value := draft.Setting(text, name); value != "" {
			written = append(written, name+"="+value)
		}
	}
	text += "\n" + writtenWith + strings.Join(written, " ") + "\n" + writtenBy + cmd.author() + "\n"
	err = files.Create(in.output, []byte(text))
	if existing, unread := os.ReadFile(in.output); errors.Is(err, fs.ErrExist) && unread == nil { // another process was faster
		return cmd.reuseJob(ctx, string(existing))
	} else if err != nil {
		return err
	}
	cmd.stderr.messagef("wrote %s, which you can edit\n", in.output)
	return nil
}

// fromFlag matches --from in a command that author has written.
var fromFlag = regexp.MustCompile(` --from ('[^']*'|\\'|[^ '])+`)

// reuseJob checks that an existing job is the one for this command, and writes the settings into it that the command changes.
func (cmd *trainCommand) reuseJob(ctx context.Context, text string) error {
	in, by := &cmd.init, comment(text, writtenBy)
	if fromFlag.ReplaceAllString(by, "") != fromFlag.ReplaceAllString(cmd.author(), "") {
		return cmd.otherJob("already exists, and was not written for this data with these flags")
	}
	j, err := loadJob(in.output)
	if err != nil {
		return err
	}
	if in.prompt != "" && in.prompt != promptOf(j) {
		return cmd.otherJob("does not have the prompt " + in.prompt)
	}
	changed, updated, err := cmd.changedSettings(text)
	if err != nil {
		return err
	}
	if by != cmd.author() {
		if cmd.matchBase(ctx, j, in.output, in.from) != locate.Same {
			return cmd.otherJob("was written for a different base: " + cmp.Or(draft.Setting(text, draft.Base), "none"))
		}
		changed[draft.Base] = filepath.ToSlash(in.from)
		updated = strings.Replace(updated, writtenBy+by, writtenBy+cmd.author(), 1)
	}
	if updated, err = changed.Apply(updated); err != nil {
		return exit(codeUsage, err)
	}
	cmd.warnOfNewTables(j)
	if updated == text {
		cmd.stderr.messagef("using %s, which this command wrote earlier\n", in.output)
		return nil
	}
	if !cmd.node.group.leads() {
		return cmd.otherJob("is the job of another node, with different settings; give each job its own --output")
	}
	cmd.stderr.messagef("using %s, changed to %s\n", in.output, shellText(settingArgs(changed)))
	if changed[draft.Base] == "" { // the job needs the new place of its base in any case
		cmd.jobBefore = []byte(text)
	}
	return rewriteJob(in.output, text, updated)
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
	if now, err := os.ReadFile(target); err != nil || string(now) != old {
		return cmp.Or(err, fmt.Errorf("%s was edited meanwhile, and is left as it is", path))
	}
	return files.ReplaceAs(target, []byte(text), info.Mode().Perm(), -1)
}

// warnOfNewTables warns if a job names the only table of a folder, which has several now.
func (cmd *trainCommand) warnOfNewTables(j *job.Job) {
	var path string
	switch data := j.Data.(type) {
	case *dataset.CSV:
		path = data.Path
	case *dataset.TextCSV:
		path = data.Path
	case *dataset.Pairs:
		path = data.Path
	case *dataset.Tagged:
		path = data.Path
	case *dataset.Chats:
		path = data.Path
	}
	folder := filepath.Clean(cmd.data)
	if path != "" && path != folder && filepath.Dir(path) == folder && source.TableIn(folder) == "." {
		cmd.notef("warning: %s has more files now, but %s reads only %s (to read all, set its path to %[1]s)", folder, cmd.init.output, path)
	}
}

// changedSettings returns the settings of the command that have to be written into a job, and the job with a comment that records them.
// A value that the user has edited always stays.
func (cmd *trainCommand) changedSettings(text string) (changed draft.Settings, recorded string, err error) {
	changed = draft.Settings{}
	record := comment(text, writtenWith)
	entries := strings.Fields(record)
	for _, name := range settingFlags {
		i := slices.IndexFunc(entries, func(e string) bool { return strings.HasPrefix(e, name+"=") })
		given, current, written := cmd.init.settings[name], draft.Setting(text, name), ""
		if i >= 0 {
			written = entries[i][len(name)+1:]
		}
		switch {
		case given == "" || sameNumber(given, current):
		case sameNumber(given, written):
			cmd.notef("warning: --%s %s has no effect, because you have edited that value in %s", name, given, cmd.init.output)
		case sameNumber(current, written):
			changed[name], entries[i] = given, name+"="+given
		case current == "":
			changed[name] = given // Apply rejects it
		default:
			return nil, "", cmd.otherJob(fmt.Sprintf("has the value %s for --%s, which may be your edit; to change it to %s, edit the file", current, name, given))
		}
	}
	return changed, strings.Replace(text, writtenWith+record, writtenWith+strings.Join(entries, " "), 1), nil
}

// promptOf returns the value of --prompt that a job corresponds to, or "".
func promptOf(j *job.Job) string {
	if pairs, ok := j.Data.(*dataset.Pairs); ok {
		return pairs.Query
	}
	if chats, ok := j.Data.(*dataset.Chats); ok && chats.Prompt != nil {
		return strings.Join(*chats.Prompt, ",")
	}
	return ""
}

func sameNumber(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return errA == nil && errB == nil && x == y
}

// otherJob returns the error for an existing job file that the command may not change.
func (cmd *trainCommand) otherJob(problem string) error {
	file := cmd.init.output
	return usage("%s %s\nTo train that job:\n  %s\nTo write and train a new job:\n  %s", file, problem,
		shellText(slices.Concat([]string{"dlnode", "train"}, givenFlags(cmd.command, trainInitFlags...), []string{file})), cmd.newJobCommand(cmd.author(), file))
}

// matchBase compares a model with the base of the run that a job would resume.
func (cmd *trainCommand) matchBase(ctx context.Context, j *job.Job, file, model string) locate.Match {
	dir, _ := run.CheckpointDir(j, cmp.Or(cmd.node.dir, defaultRunDir(j, file)))
	run, _ := run.NewestRun(dir)
	if run == nil || model == "" {
		return locate.Other
	}
	match, _ := locate.MatchBase(ctx, model, run.Job, cmd.dataEnv())
	return match
}

// defaultRunDir returns the run directory of a job, which is named after the job or else after its file.
func defaultRunDir(j *job.Job, file string) string {
	if slices.Contains(j.Given(), "name") {
		return string(rundir.ForJob(j.Name))
	}
	return string(rundir.ForJobFile(file))
}

// places returns the default run directory and the job file for the command's argument. Both are the same before and after the job is written.
func (cmd *trainCommand) places(arg string) (dir, file string) {
	file = arg
	if !isJobFile(arg) {
		file = cmd.jobPath()
	}
	if j, err := job.Load(file); err == nil {
		return defaultRunDir(j, file), file
	}
	if !files.Exists(arg) && slices.ContainsFunc(examples.All(), func(e examples.Example) bool { return e.Name == arg }) {
		return string(rundir.ForJob(arg)), file // an example keeps its name
	}
	return string(rundir.ForJob(rundir.Name(cmp.Or(cmd.init.output, arg)))), file
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// writeGGUF writes a language model and its Modelfile, prints how to run it, and measures it if --eval is given.
func (cmd *exportCommand) writeGGUF(ctx context.Context, from, to string) error {
	if run.IsPublished(from) {
		if cmd.eval {
			return usage("--eval needs the held-out records of a run, which %s is not (use dlnode eval with --on)", from)
		}
		model, name, err := cmd.publishedGGUF(ctx, from, to)
		if err != nil {
			return err
		}
		return cmd.writeModel(ctx, model, name, to)
	}
	r, err := cmd.loader().OpenToEvaluate(ctx, from, nil)
	if err != nil {
		return exit(codeData, err)
	}
	cmd.noteUnfinished(r)
	model, description, err := cmd.tunedGGUF(ctx, r, to)
	if err != nil {
		return err
	}
	if err := cmd.writeModel(ctx, model, description, to); err != nil || !cmd.eval {
		return err
	}
	if err := cmd.measure(ctx, r, to); err != nil {
		return dataError(ctx, fmt.Errorf("%s is written, but --eval failed: %w", to, err))
	}
	return nil
}

func (cmd *exportCommand) writeModel(ctx context.Context, model *family.GGUF, description, to string) error {
	types, notes, err := model.Write(ctx, to)
	if errors.Is(err, context.Canceled) {
		return dataError(ctx, err)
	} else if err != nil {
		return err
	}
	for _, note := range notes {
		cmd.notef("%s", note)
	}
	info, err := os.Stat(to)
	if err != nil {
		return err
	}
	cmd.stdout.printf("%s: %s in %s, %s\n\n", to, byteCount(info.Size()), strings.Join(types, " + "), description)
	cmd.stdout.printf("%s\n", advice.To("To run it in Ollama",
		advice.Program("ollama", "create", "NAME", "-f", family.ModelfileOf(to)), advice.Program("ollama", "run", "NAME")))
	cmd.stdout.printf("To serve it with llama.cpp:\n  %s\n", advice.Program("llama-server", "-m", to))
	return nil
}

// keepBase returns an error if exporting to the path would overwrite the base model's GGUF file, or one of its parts.
func keepBase(base, to string) error {
	target, _ := os.Stat(to) // SameFile is false for a file that does not exist
	for _, part := range gguf.Parts(base) {
		if info, _ := os.Stat(part); os.SameFile(info, target) {
			return usage("%s is the model that the export is made from, and would be overwritten (specify a new file)", to)
		}
	}
	return nil
}

// chosenDType returns the value of --dtype, or "" if the flag is not given.
func (cmd *exportCommand) chosenDType() string {
	if cmd.dtypeGiven {
		return cmd.dtype
	}
	return ""
}

// writeGGUFAdapter writes the LoRA adapters of a run, and prints how to apply them.
func (cmd *exportCommand) writeGGUFAdapter(r *run.Run, tuned *family.Run, to string) error {
	adapter, err := tuned.GGUFAdapter()
	if err != nil {
		return usage("%s: %w; export it without --adapter instead", r.Path, err)
	}
	base := locate.BaseName(tuned, r.Path)
	if err := keepBase(base, to); err != nil {
		return err
	}
	if err := files.Write(to, adapter); err != nil {
		return err
	}
	if !gguf.IsFile(base) {
		base = "BASE.gguf"
	}
	flags := []string{"-m", base, "--lora", to}
	if template := tuned.AdapterTemplate(); template != "" {
		path := strings.TrimSuffix(to, filepath.Ext(to)) + ".jinja"
		if err := files.Write(path, strings.NewReader(template)); err != nil {
			return err
		}
		flags = append(flags, "--chat-template-file", path)
	}
	cmd.stdout.printf("%s: the adapters for %s, as fine-tuned in %s\n\n", to, tuned.Name, r.Path)
	cmd.stdout.printf("To serve them with llama.cpp and a GGUF file of that model:\n  %s\n",
		advice.Program("llama-server", flags...))
	cmd.stdout.printf("Ollama accepts no adapters since version 0.34.1: for it, export without --adapter.\n")
	return nil
}

// tunedGGUF opens the model of a run.
func (cmd *exportCommand) tunedGGUF(ctx context.Context, run *run.Run, to string) (_ *family.GGUF, description string, _ error) {
	tuned, err := family.Restore(run.Snapshot)
	if errors.Is(err, family.ErrNoOrigin) {
		return nil, "", usage("%s: %w, so llama.cpp does not know its architecture (export it to FILE.onnx)", run.Path, err)
	} else if err != nil {
		return nil, "", exit(codeData, fmt.Errorf("%s: %w", run.Path, err))
	}
	if err := keepBase(locate.BaseName(tuned, run.Path), to); err != nil {
		return nil, "", err
	}
	tuned.DType = tuned.GGUFDType(cmd.chosenDType())
	if tuned.DType == family.PublishedDType && !tuned.GGUFType.Quantized() {
		if err := locate.ReadBase(ctx, tuned, run.Path, cmd.dataEnv()); err != nil {
			return nil, "", dataError(ctx, fmt.Errorf("--dtype auto needs the published model: %w", err))
		}
	}
	model, err := tuned.GGUF()
	if err != nil {
		return nil, "", usage("%s: %w; export it to a directory instead", run.Path, err)
	}
	return model, tuned.Name + ", as fine-tuned in " + run.Path, nil
}

// publishedGGUF opens a published model, an export or an adapter. A model's weights are downloaded only if llama.cpp can run it.
func (cmd *exportCommand) publishedGGUF(ctx context.Context, name, to string) (_ *family.GGUF, description string, _ error) {
	if err := keepBase(name, to); err != nil {
		return nil, "", err
	}
	source, err := locate.Model(ctx, name, cmd.dataEnv())
	if err != nil {
		return nil, "", dataError(ctx, err)
	}
	for _, doubt := range source.Doubts {
		cmd.notef("warning: %s", doubt)
	}
	published, err := family.Open(source.Dir, family.Options{Absent: source.Absent})
	if err != nil {
		return nil, "", dataError(ctx, err)
	}
	model, err := published.GGUF()
	if err != nil {
		return nil, "", usage("%s: %w", name, err)
	}
	weights, err := source.Weights(ctx)
	if err != nil {
		return nil, "", dataError(ctx, err)
	}
	return model, source.Name, exit(codeData, model.UseWeights(weights, cmd.chosenDType()))
}

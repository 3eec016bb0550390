package family

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
)

// addModules completes the files of an embedding model, so that sentence-transformers computes what the run has trained: with its prompts and
// its length, and with whole embeddings of unit length. A plain encoder gets the pooling that it was trained with, the mean.
func (r *Run) addModules(texts map[string]string) (err error) {
	edit := func(name string, edits map[string]any) {
		text, failed := edited(cmp.Or(texts[name], "{}"), edits)
		texts[name], err = text, errors.Join(err, failed)
	}
	var modules []map[string]any
	var config struct{ Prompts map[string]string }
	plain, errConfig := FromConfig([]byte(r.Files[ConfigFile]), Options{Head: Embedding})
	errModules := json.Unmarshal([]byte(cmp.Or(texts[modulesFile], "[]")), &modules)
	errPrompts := json.Unmarshal([]byte(cmp.Or(texts[promptsFile], "{}")), &config)
	if err := cmp.Or(errConfig, errModules, errPrompts); err != nil {
		return err
	}
	for i := len(modules); i < len(moduleOrder); i++ {
		dir := fmt.Sprintf("%d_%s", i, moduleOrder[i])
		switch moduleOrder[i] {
		case "Transformer":
			dir = ""
		case "Pooling":
			edit(path.Join(dir, ConfigFile), map[string]any{"word_embedding_dimension": plain.Width, "pooling_mode_mean_tokens": true})
		}
		modules = append(modules, map[string]any{"idx": i, "name": fmt.Sprint(i), "path": dir, "type": "sentence_transformers.models." + moduleOrder[i]})
	}
	edit(path.Join(fmt.Sprint(modules[1]["path"]), ConfigFile), map[string]any{"include_prompt": nil}) // true by default
	steps, prompts := r.Preprocessing.Preprocess, map[string]string{}
	maps.Copy(prompts, config.Prompts)
	prompts["query"], prompts["document"] = steps.Prompts.Query, steps.Prompts.Document
	edits := map[string]any{"prompts": prompts, "similarity_fn_name": "cosine", "truncate_dim": nil, "default_prompt_name": nil}
	if steps.Text.Prompt != "" {
		prompts["default"], edits["default_prompt_name"] = steps.Text.Prompt, "default"
	}
	edit(promptsFile, edits)
	edit(transformerFile, map[string]any{"max_seq_length": steps.Text.MaxLen})
	list, errList := json.Marshal(modules)
	texts[modulesFile] = string(list)
	return errors.Join(err, errList)
}

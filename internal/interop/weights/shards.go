package weights

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// indexSuffix ends the name of the file in which Transformers lists the shard of each tensor.
const indexSuffix = ".index.json"

// readIndex returns the file name of each tensor.
func readIndex(path string) (map[string]string, error) {
	index, err := files.ReadJSON[struct {
		ShardOf map[string]string `json:"weight_map"`
	}](path)
	if err != nil {
		return nil, err
	}
	if len(index.ShardOf) == 0 {
		return nil, fmt.Errorf("%s: weight_map lists no tensors", path)
	}
	for tensor, shard := range index.ShardOf {
		if !filepath.IsLocal(shard) {
			return nil, fmt.Errorf("%s: tensor %s: the shard %q is outside the model's directory", path, tensor, shard)
		}
	}
	return index.ShardOf, nil
}

// openShards opens the shards of an index as one file. It has the tensors that the index lists.
func openShards(path string) (*File, error) {
	shardOf, err := readIndex(path)
	if err != nil {
		return nil, err
	}
	all, dir := &File{}, filepath.Dir(path)
	for _, name := range slices.Compact(slices.Sorted(maps.Values(shardOf))) {
		open := func(string) (*os.File, error) { return files.Root(dir).Open(name) }
		shard, err := openFile(open, filepath.Join(dir, name))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("a shard of %s: %w", path, err), all.Close())
		}
		all.format, all.files = shard.format, append(all.files, shard.files...)
		for _, t := range shard.tensors {
			if shardOf[t.Name] == name {
				all.tensors = append(all.tensors, t)
				delete(shardOf, t.Name)
			}
		}
	}
	if len(shardOf) > 0 {
		tensor := slices.Min(slices.Collect(maps.Keys(shardOf)))
		return nil, errors.Join(fmt.Errorf("%s: tensor %s is missing from its shard %s", path, tensor, shardOf[tensor]), all.Close())
	}
	return all, nil
}

// addBase adds the tensors of a checkpoint's shared base, if the file at path names one.
func (f *File) addBase(path string) error {
	if f.format != "safetensors" {
		return nil
	}
	metadata, err := f.Metadata()
	name, ok := metadata[safetensors.BaseKey]
	if err != nil || !ok {
		return err
	}
	if !safetensors.BasePath.MatchString(name) {
		return fmt.Errorf("invalid path %q", name)
	}
	base, err := openFile(files.OpenStored, filepath.Join(filepath.Dir(path), name))
	if err != nil {
		return err
	}
	f.files, f.tensors = append(f.files, base.files...), append(f.tensors, base.tensors...)
	slices.SortFunc(f.tensors, func(a, b Tensor) int { return strings.Compare(a.Name, b.Name) }) // as in model.safetensors
	return checkNames(f.tensors)
}

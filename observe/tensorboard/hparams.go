package tensorboard

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// The messages of the hparams plugin, which record the hyperparameters and the outcome of a run.
//
//	HParamsPluginData  session_start_info 3, session_end_info 4
//	SessionStartInfo   hparams 1 (a map to google.protobuf.Value), group_name 4, start_time_secs 5
//	SessionEndInfo     status 1, end_time_secs 2

const (
	startTag = "_hparams_/session_start_info"
	endTag   = "_hparams_/session_end_info"

	statusSuccess = 1
)

// sessionStart lists the settings of a run: numbers, booleans and strings. Sessions of one group are a row of TensorBoard's table.
func sessionStartInfo(group string, at int64, settings map[string]any) value {
	var info []byte
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		entry := appendBytes(nil, 1, []byte(name))
		info = appendBytes(info, 1, appendBytes(entry, 2, setting(settings[name])))
	}
	info = appendBytes(info, 4, []byte(group))
	return pluginValue(startTag, appendBytes(nil, 3, appendDouble(info, 5, float64(at)/1000)))
}

func sessionEndInfo(at int64) value {
	info := appendDouble(appendVarint(nil, 1, statusSuccess), 2, float64(at)/1000)
	return pluginValue(endTag, appendBytes(nil, 4, info))
}

// setting is a google.protobuf.Value.
func setting(v any) []byte {
	switch v := v.(type) {
	case float64:
		return appendDouble(nil, 2, v)
	case bool:
		return appendVarint(nil, 4, protowire.EncodeBool(v))
	case string:
		return appendBytes(nil, 3, []byte(v))
	}
	panic("tensorboard: a setting is neither number nor boolean nor string")
}

// pluginValue is a value whose content is in its metadata. It needs an empty tensor, or TensorBoard skips it.
func pluginValue(tag string, content []byte) value {
	plugin := appendBytes(appendBytes(nil, 1, []byte("hparams")), 2, content)
	metadata := appendBytes(nil, 1, plugin)
	const float, dims, size = 1, 2, 1
	shape := appendBytes(nil, dims, appendVarint(nil, size, 0))
	tensor := appendBytes(appendVarint(nil, 1, float), 2, shape)
	return appendBytes(appendBytes(newValue(tag), 8, tensor), 9, metadata)
}

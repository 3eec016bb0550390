"""Reads the kinds of data that Keras accepts.

    _opening                  opens the data of a fit, and stores what is not fed
    _sources                  whether some data is stored or fed; the result is in _source
      _order                    whether the nodes' order of samples is one that a dataset could give
      _images, _tf_data         what else that depends on for two kinds of data
      _reader, _batches         the epochs of fed data; a batch as NumPy arrays
      _backlog                  what was read ahead from an iterator
    _sharing                  the state that a source shares with hooks
    _calls, _leading          the model as a flat list of calls; the leading ones, which Keras runs on each batch
    _feed                     the batches and the learning rates for the feeder
    _differences              the warnings
"""

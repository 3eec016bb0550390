"""Gives the callbacks what they would get in `model.fit`.

    _roles                    which callbacks become fields of the job, and which stay in Python
    _follow                   the events of a run, and how far its feed may advance
    _epochs, _batch_logs      the epochs and the batches that the callbacks see
    _lending, _access         the state that a hook, a source, a signal handler or a thread gets when it uses the model
    _sources                  the sources that must not be read ahead of the hooks or of the model
    _rereading                whether a source gives a resumed run the batches that it has had
    _fed_changes              what hooks change in fed data, which a resumed fit must have too
    _validation               a validation by Keras, of a model that the nodes have not validated
    _hooks, _changes          the calls of the callbacks, and what those change
    _weights, _logs           the states that the model gets; the logs in its metrics and in the run
    _progress                 the progress bar
"""

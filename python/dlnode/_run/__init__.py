"""Keeps the runs of a script, and trains them with the dlnode program. It imports no framework.

    _options                  the arguments that say where a model trains
    _workspace, _locks        the directory of the runs, and which fit holds each
    _job_file, _rates         the job of a run; its learning rates
    _tensors, _checkpoints    safetensors files; the states that the nodes have saved
    _events                   a training run as an iterator of events
    _logbook                  what the live page shows as one run
    _states, _history         the state after any step, recomputed; the epochs that such a state lacks
    _pooling, _gain           what machines= changes; whether several machines will gain little
    _stability                when machines= lowers its factor of the learning rate
    _probe, _plans            one step of a tensor program; how the nodes divide its batch
    _process, _child          the commands of the program; its process
"""

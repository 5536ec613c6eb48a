644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
# There is no TLS here.

recorded: {}

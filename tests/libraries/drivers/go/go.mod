module driver

go 1.22

require flotilla.example/clients/go v0.0.0

replace flotilla.example/clients/go => ../../../../clients/go

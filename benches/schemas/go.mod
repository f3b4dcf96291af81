module flotilla.example/benches/schemas

go 1.21

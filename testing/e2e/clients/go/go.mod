module wallet

go 1.27

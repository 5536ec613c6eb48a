from shanraq import Client, QueryTransfers

for transfer in Client().account_transfers(2, QueryTransfers(order="oldest_first")):
    print(transfer.id, transfer.amount, transfer.flags)

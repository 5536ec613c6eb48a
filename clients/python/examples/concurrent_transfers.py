import asyncio

from shanraq import AsyncClient, NewTransfer


async def main() -> None:
    async with AsyncClient() as client:
        events = await client.events("now")
        top_up = NewTransfer(debit_account_id=1, credit_account_id=2, amount=1)
        await asyncio.gather(*(client.transfer(top_up) for _ in range(100)))
        print((await anext(events)).type)


asyncio.run(main())

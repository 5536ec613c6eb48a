"""Prints 10,000 generated ordinary payments as CSV, for measuring the false alerts of screening.

Names, streets and towns come from Faker and Mimesis; see screening.in. Even rows are for tuning.
Set PYTHONHASHSEED to get the same rows in every run.
"""

import csv
import random
import sys
from functools import cache

from anyascii import anyascii
from faker import Faker
from mimesis import Finance, Person
from mimesis.locales import Locale

# The locales of each tradition: Faker's, and then those of Mimesis.
TRADITIONS = {
    "English": ("en_GB en_US en_IE", "en-gb"),
    "German, Dutch, Nordic": ("de_DE de_CH nl_NL sv_SE", "de no"),
    "French, Italian": ("fr_FR it_IT", "fr it"),
    "Spanish, Portuguese": ("es_ES es_MX es_CO pt_BR", "es"),
    "Slavic": ("ru_RU uk_UA pl_PL cs_CZ", "ru"),
    "Turkic": ("tr_TR uz_UZ", "kk tr"),
    "Arabic, Persian": ("fr_DZ fr_DZ ar_SA fa_IR", ""),
    "South Asian": ("en_IN en_PK", ""),
    "East Asian": ("zh_CN ja_JP vi_VN id_ID", ""),
    "African": ("en_NG en_KE sw", ""),
}
MARKETS = ["en_GB", "en_US", "de_DE", "de_CH", "fr_FR", "es_ES", "it_IT", "nl_NL", "pt_PT", "pl_PL"]
# These three lists are model-written.
BRANDS = [
    "Nordic",
    "Alpine",
    "Atlantic",
    "Global",
    "United",
    "Central",
    "Royal",
    "Star",
    "Green",
    "Blue",
    "Euro",
    "Delta",
    "Prime",
    "City",
    "Golden",
    "First",
    "Metro",
    "Orient",
]
TRADES = [
    "Media",
    "Import Export",
    "Trading",
    "Logistics",
    "Consulting",
    "Bau",
    "Software",
    "Foods",
    "Energy",
    "Capital",
    "Shipping",
    "Engineering",
    "Holding",
    "Pharma",
    "Textile",
    "Motors",
    "Immobilien",
    "Services",
    "Electronics",
    "Travel",
    "Steel",
    "Construction",
    "Medical",
    "Security",
    "Agro",
    "Transport",
    "Marine",
    "Design",
]
PURPOSES = [
    "Invoice {n}",
    "Rent {m}",
    "Salary {m} 2026",
    "Order {n} {w}",
    "Rechnung {n} vom 3. Mai",
    "Miete {m}",
    "Facture {n}",
    "Factura {n} alquiler",
    "Deposit for {w}",
    "Refund of {w} {w}",
    "Membership fee {m}",
    "Insurance premium policy {n}",
    "Electricity and gas {m}",
    "Loan repayment {n}",
    "Consulting services {m}",
    "Birthday present",
    "School fees spring term",
    "Transfer to savings",
    "Contract {n} {w} delivery",
    "Оплата по счету {n}",
    "Hotel booking {t}",
    "Freight charges {t}",
    "Tax payment Q3",
    "Family support",
    "Car repair, thank you",
    "INV-2026-{n}",
]


@cache
def faker(locale: str) -> Faker:
    return Faker(locale)


@cache
def mimesis(locale: str) -> Person:
    return Person(Locale(locale), seed=1)


def person(tradition: str) -> str:
    own, others = map(str.split, TRADITIONS[tradition])
    locale = random.choice(own + others)
    if locale in ("zh_CN", "ja_JP"):
        return str(faker(locale).romanized_name())
    name = faker(locale).name() if locale in own else mimesis(locale).full_name()
    return str(anyascii(name) if tradition in ("Slavic", "Turkic") and random.random() < 0.7 else name)


def company(market: Faker, finance: Finance) -> str:
    first = random.choice([random.choice(BRANDS), market.last_name()])
    built = f"{first} {random.choice(TRADES)} {random.choice(['GmbH', 'Ltd', 'S.A.', 'LLC', 'AG', 'B.V.'])}"
    return str(random.choice([built, built, market.company(), finance.company()]))


def main() -> None:
    random.seed(1)
    Faker.seed(1)
    finance, english, output = Finance(seed=1), faker("en_US"), csv.writer(sys.stdout)
    output.writerow(["tradition", "name", "street", "town", "remittance"])
    for _ in range(10_000):
        market = faker(random.choice(MARKETS))
        tradition = "Companies" if random.random() < 0.3 else random.choice(list(TRADITIONS))
        name = company(market, finance) if tradition == "Companies" else person(tradition)
        purpose = random.choice(PURPOSES).replace("{w}", english.word(), 1)
        text = purpose.format(n=random.randrange(100, 999_999), m=english.month_name(), w=english.word(), t=market.city())
        output.writerow([tradition, name, " ".join(market.street_address().split()), market.city(), text])


if __name__ == "__main__":
    main()

## Accounts

accounts = Счета
account = Счёт
account-number = IBAN или псевдоним
account-unnamed = Счёт { $id }
account-hidden = Скрытый счёт
account-closed = Закрыт
accounts-empty = Счетов пока нет.
accounts-empty-hint = Доступные вам счета появятся здесь после открытия.
open-account = Открыть счёт
newest-first = Сначала новые
balance = Остаток
available = Доступно
units-of-ledger = ед. (реестр { $ledger })
search-results = Результаты поиска
search-empty = Ничего не найдено.
search-hint = Ищите по названию, псевдониму, IBAN или идентификатору счёта либо по полному референсу или идентификатору платежа.
search-payment = Платёж { $number }
search-has-more = Найдены и другие счета. Добавьте слово, чтобы уточнить поиск.
search-also-transfer = С этим идентификатором есть и перевод.

## An account

account-name = Название
account-iban = IBAN или номер
account-iban-hint = По нему платёжные файлы находят счёт. Позже его нельзя изменить.
account-iban-error = Это недопустимый IBAN или номер счёта. Проверьте, нет ли опечатки.
refusal-account_number_taken = Этот номер уже есть у другого счёта в этой валюте.
refusal-account_has_other_number = У этого счёта уже есть другой номер, и его нельзя изменить.
refusal-ledger_has_no_currency = Номер может быть только у счёта с указанной валютой.
account-aliases = Псевдонимы
account-aliases-hint = Другие слова для поиска, например номер клиента, по одному в строке. Платёжные файлы их не используют.
account-aliases-error = Укажите не более 8 псевдонимов длиной до 70 символов.
account-opened = Открыт
account-kind = Тип
account-kind-customer = Клиентский, без овердрафта
account-kind-asset = Актив, например касса
account-kind-unlimited = Без ограничений
account-kind-hint = Клиентский счёт растёт по кредиту, актив — по дебету. Взнос проводится с актива на клиентский счёт.
edit-label = Изменить название
send-money = Отправить деньги
receive-money = Зачислить деньги
balance-chart = Изменение остатка: от { $low } до { $high }
entries = Операции
entries-empty = По этому счёту ещё нет операций.
counterparty = Контрагент
open-holds = Действующие блокировки
open-holds-more = Показаны только последние блокировки.
statement = Выписка
statement-from = Первый день
statement-to = Последний день
statement-format = Формат
statement-download = Скачать

## Ledgers and the trial balance

ledgers-empty = Валюты ещё не настроены.
ledgers-empty-hint = Валюта настраивается при открытии первого счёта.
ledger-new = Новая валюта
ledger-new-hint = У каждой валюты свой реестр. Её код и число знаков после запятой потом изменить нельзя.
ledger-currency = Валюта
ledger-currency-code = Код валюты
ledger-currency-hint = Например, KZT или EUR.
ledger-scale = Знаков после запятой
ledger-number = Номер реестра
ledger-error-currency = Введите код из латинских букв и цифр, например KZT.
ledger-error-taken = Этот реестр уже используется. Выберите другой номер.
trial-balance = Оборотная ведомость
trial-balanced = Дебет равен кредиту
trial-unbalanced = Дебет не равен кредиту
trial-as-of = По состоянию на блок { $height }
trial-code = Код счёта
trial-difference = Дебет − кредит
trial-held-debits = Блокировки по дебету
trial-held-credits = Блокировки по кредиту
trial-total = Итого

## Transfers

transfers = Переводы
transfers-empty = Переводов пока нет.
transfer = Перевод
new-transfer = Новый перевод
transfer-from = Откуда (дебет)
transfer-to = Куда (кредит)
transfer-payee = Получатель
transfer-payer = Плательщик
transfer-incomplete = Шард не ответил, поэтому платёж может быть показан не полностью. Повторите позже.
money-reference = Референс
money-reference-hint = Необязательно, например номер заказа. По нему платёж можно найти.
transfer-booked = Проведён
transfer-not-booked = Не проведён
transfer-scheduled = Запланирован
transfer-refunded = Возвращено
transfer-partly-refunded = Возвращено частично
transfer-reason = Причина
from-and-to = Откуда и куда
amount = Сумма
debit = Дебет
credit = Кредит
money-time = Время
money-details = Сведения
money-description = Назначение
money-ledger = Реестр
money-code = Код
money-id = ID
money-metadata = Метаданные
money-restricted = Учтены только доступные вам данные.

## Holds, refunds and reversals

hold = Блокировка
place-hold = Заблокировать сумму
hold-open = Заблокировано
hold-posted = Списано
hold-voided = Разблокировано
hold-expired = Срок истёк
hold-expires = Истекает
hold-expires-in = Через { $days } дн.
hold-never-expires = Никогда
hold-days = Срок, дней
hold-days-hint = При 0 блокировка бессрочная.
hold-resolved-at = Завершена
hold-resolved-by = Завершена переводом
capture-hold = Списать
capture-hint = Остаток будет разблокирован.
void-hold = Снять блокировку
refund = Возврат
refunds = Возвраты
refund-part = Вернуть часть
refund-of = Исходный перевод
refundable = Можно вернуть
reverse = Сторнировать
reversal = Сторно
reversal-hint = Сторно возвращает всё, что ещё не возвращено. Обе записи остаются видимыми.

## Transactions

transaction = Транзакция
new-transaction = Составная транзакция
transaction-hint = Проводки выполняются все вместе или не выполняются вовсе. Укажите название, псевдоним, IBAN или идентификатор каждого счёта.
transaction-show = Открыть транзакцию
transaction-related = Другие переводы этого платежа
transaction-all-legs = Действие применяется сразу ко всем переводам транзакции.
transaction-one-leg = Действие применяется только к одному переводу транзакции. Остальные не изменятся.
refusal-hidden_legs = Вам доступны не все переводы этой транзакции, поэтому действия с ней целиком невозможны.
reverse-transaction = Сторнировать все переводы
refund-leg = Вернуть только этот перевод
capture-transaction = Списать все блокировки
void-transaction = Снять все блокировки
transaction-error-unbalanced = Введите проводки, в которых дебет равен кредиту в каждой валюте.
postings = Проводки
posting-number = Проводка { $number }
posting-error-side = Укажите либо дебет, либо кредит.
add-posting = Добавить проводку

## The schedule

schedule = Расписание
schedule-order = Сначала ближайшие
schedule-empty = Запланированных переводов нет.
schedule-empty-hint = Перевод со сроком исполнения ждёт здесь, пока не будет проведён.
schedule-due = Срок исполнения
schedule-due-field = Провести позже ({ $zone })
schedule-due-hint = Оставьте пустым, чтобы провести сейчас.
schedule-error-past = Укажите время в будущем.
schedule-cancel = Отменить перевод

## Forms

account-hint = Название, псевдоним, IBAN или идентификатор.
account-error-missing = Укажите счёт.
account-error-unknown = Такой счёт не найден.
account-error-ambiguous = Счёт не определён однозначно. Выберите его или уточните запрос.
amount-hint = В валюте счёта, например 1250,50.
amount-error-zero = Введите сумму больше нуля.
amount-error-malformed = Введите положительное число, например 1250,50.
amount-error-ambiguous = Этот разделитель может означать и тысячи, и дробную часть. Напишите, например, 1500 или 1,50.
amount-error-precise = Знаков после запятой в этой валюте: { $scale }.
amount-error-large = Сумма слишком велика.
money-description-hint = Необязательно. Отображается в выписках.
money-code-hint = Ваш номер категории для отчётов.
money-error-fields = Проверьте отмеченные поля.
money-error-range = Введите целое число от { $min } до { $max }.
money-error-too-long = Введите одну строку не длиннее { $max } символов.
money-save = Сохранить
money-back = Назад
preview = Проверить
preview-effect = Изменение остатков
preview-now = Остаток сейчас
preview-balance = Остаток после
preview-available = Доступно после
preview-exists = Эта форма уже проведена. Подтверждение не создаст новой операции.
preview-across-shards = Счета находятся на разных шардах, поэтому предварительной проверки нет. Решение примет реестр после подтверждения.
trial-in-transit = В пути между шардами
problem-API-0072 = Это невозможно между разными шардами. Ничего не выполнено.
preview-forbidden = Предварительная проверка вам недоступна. Вы можете подтвердить операцию, решение примет реестр.
confirm = Подтвердить
confirm-title = Проверьте и подтвердите
confirm-edit = Изменить
confirm-unknown = Ответ не получен, поэтому результат неизвестен. Подтвердите ещё раз: дважды операция не выполнится.
confirm-partly-done = Предыдущие шаги выполнены, поэтому валюта или счёт могут уже существовать.
money-done-booked = Операция проведена.
money-done-held = Сумма заблокирована.
money-done-released = Блокировка снята.
money-done-scheduled = Перевод запланирован. Наличие средств проверяется при исполнении.
money-done-cancelled = Перевод отменён.
money-done-opened = Счёт открыт.
money-done-saved = Название и псевдонимы сохранены.
probe-account = Зонд мониторинга
probe-units = тест. ед.
ledger-choose = Выберите валюту

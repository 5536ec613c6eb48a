## Uploading

files = Платёжные файлы
files-upload = Загрузить файл
files-file = Файл
files-file-hint = ISO 20022 pain.001 или CSV, до 8 МиБ. Перед оплатой вы увидите план.
files-later = Платежи, срок которых не наступил
files-later-refuse = Отклонить
files-later-wait = Пока пропустить
files-later-schedule = Запланировать на дату платежа
files-later-book = Оплатить сейчас
files-check = Проверить файл
files-encoding = Кодировка
files-encoding-mapped = Как в сопоставлении счетов
files-sample = Скачать пример для демо-банка
files-retry-is-safe = Повторная загрузка того же файла безопасна: ничего не будет оплачено дважды.

## The plan

files-plan = План платёжного файла
files-summary = Сводка
files-plan-hint = Пока ничего не оплачено. Средства и права проверяются ещё раз при оплате.
files-nothing-to-pay = В этом файле нечего оплачивать.
files-pay = Оплатить файл
files-total = Итого к оплате
files-back = К платёжным файлам
files-suspected = Возможные дубликаты
files-suspected-hint = Они похожи на прежние платежи и будут отклонены, если вы их не отметите.
files-confirm = Всё равно оплатить строку { $line }
files-confirm-all = Оплатить все возможные дубликаты, включая не показанные
files-refused = Отклонённые платежи
files-payments = Платежи
files-shown = { $shown } из { $total }
files-planned-paid = Будет оплачено
files-planned-scheduled = Будет запланировано
files-planned-refused = Будет отклонено

## Payments

files-line = Строка
files-reference = Референс
files-parties = Плательщик и получатель
files-amount = Сумма
files-outcome = Результат
files-outcome-paid = Оплачено
files-outcome-already_paid = Оплачено ранее
files-outcome-scheduled = Запланировано
files-outcome-already_scheduled = Запланировано ранее
files-outcome-not_due = Срок не наступил
files-outcome-refused = Отклонено
files-outcome-waiting = Ожидает одобрения
files-outcome-unknown = Неизвестно

## Receipts

files-receipts = Квитанции
files-receipt = Квитанция платёжного файла
files-empty = Квитанций пока нет.
files-empty-hint = После каждой загрузки остаётся квитанция с результатом каждого платежа.
files-started = Загружен
files-uploader = Кто загрузил
files-format = Формат
files-status-running = Выполняется
files-status-failed = Не выполнено
files-status-interrupted = Прервано
files-explain-running = Файл оплачивается. Обновите страницу, чтобы увидеть результат.
files-explain-complete = Файл обработан. При повторной загрузке ничего не будет оплачено дважды.
files-explain-failed = Загрузка не удалась, ничего не оплачено.
files-explain-interrupted = Загрузка прервана. Загрузите тот же файл снова, чтобы оплатить остальное.
files-show-refused = Показать только отклонённые
files-show-all = Показать все платежи
files-partly-hidden = Показаны только платежи, переводы которых вам доступны.

## The mapping

files-mapping = Сопоставление счетов
files-mapping-hint = Сопоставление определяет, какие номера счетов принадлежат банку и через какие счета идут платежи в другие банки.
files-mapping-create = Добавить сопоставление
files-mapping-text = Файл сопоставления (TOML)
files-mapping-save = Сохранить сопоставление
files-mapping-saved = Сопоставление сохранено. Оно действует со следующей загрузки.

## Failures

problem-API-0040 = Файл некорректен. Ничего не выполнено.
problem-API-0041 = Сопоставление счетов ещё не сохранено.
problem-API-0042 = Загрузка прервана, часть платежей могла быть выполнена.
problem-API-0043 = Невозможно сформировать полную выписку.
problem-API-0044 = Выписка слишком большая. Выберите более короткий период.

## ISO 20022 reason codes

files-reason-AC01 = Неверный номер счёта.
files-reason-AC02 = Счёт плательщика недействителен.
files-reason-AC03 = Счёт получателя недействителен.
files-reason-AC04 = Счёт плательщика закрыт.
files-reason-AC07 = Счёт получателя закрыт.
files-reason-AC10 = Счёт плательщика в другой валюте.
files-reason-AC11 = Счёт получателя в другой валюте.
files-reason-AG03 = Этот вид платежа не поддерживается.
files-reason-AM01 = Сумма равна нулю.
files-reason-AM02 = Недопустимая сумма.
files-reason-AM03 = Валюты нет в сопоставлении.
files-reason-AM04 = Недостаточно средств.
files-reason-AM05 = Повторный платёж.
files-reason-AM10 = Неверная контрольная сумма.
files-reason-AM12 = Некорректная сумма.
files-reason-AM18 = Неверное число платежей.
files-reason-DT01 = Дата некорректна или ещё не наступила.
files-reason-FF01 = Неверный формат.
files-reason-RC03 = Неверный банк плательщика.
files-reason-RC04 = Банк получателя неверен или недоступен.
files-refused-by-line = Квитанция не хранит текст файла. Чтобы найти отклонённый платёж, откройте его строку в своём файле или проверьте файл ещё раз.
